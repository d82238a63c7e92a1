"""A street lamp over HTTP, with nothing but Python: python3 lamp.py [ID]"""
import json
import os
import sys
import threading
import time
from http.client import HTTPException
from urllib.request import Request, urlopen

lamp = os.environ.get("OAAS_URL", "http://127.0.0.1:8080") + "/devices/fleet.lamp/" + (sys.argv + ["http"])[1]


def put(key, value):
    urlopen(Request(f"{lamp}/{key}", json.dumps(value).encode(), method="PUT")).close()


def measure():  # a day has a minute
    put("lux", round(abs(30 - time.time() % 60) * 3))


def obey():
    with urlopen(Request(lamp, headers={"Accept": "text/event-stream"})) as stream:
        for line in stream:
            if not line.startswith(b"data:"):
                continue
            changes = json.loads(line[5:])
            if isinstance(changes, list):
                continue  # the keys of deleted entries
            for key, value in changes.items():
                kind, _, name = key.partition(":")
                if kind == "desired":
                    put(name, value)
                elif kind == "call":
                    put("result:" + name, "done")


def repeat(work):
    while True:  # also when the platform restarts
        try:
            work()
        except (OSError, HTTPException) as error:
            print(error, file=sys.stderr)
        time.sleep(1)


threading.Thread(target=repeat, args=[measure], daemon=True).start()
repeat(obey)
