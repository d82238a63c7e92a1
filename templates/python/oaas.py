"""The runtime of classes on oaas: their exchange with the platform, in Python's standard library.

    import oaas

    @oaas.method("shop.cart")
    def add(call):
        call.state["items"] = call.state.get("items", 0) + 1
        return {"items": call.state["items"]}

    oaas.serve()

A method changes the state of its object and returns a result. The platform commits what changed
together with the result, or nothing at all if the method fails. docs/function-contract.md of oaas
describes the exchange; `oaas func upgrade` brings this file up to date.
"""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import functools
import http
import inspect
import json
import logging
import math
import os
import re
import signal
import socket
import socketserver
import sys
import threading
import time
from datetime import datetime, timedelta
from typing import Any, Callable, Dict, Generic, Iterable, Iterator, Mapping, TypeVar
from urllib.parse import parse_qsl, quote, unquote, urlencode, urlsplit

State = TypeVar("State")
Function = TypeVar("Function", bound=Callable[..., Any])

_methods: dict[tuple[str, str], Callable[..., Any]] = {}


def method(cls: str, name: str | None = None) -> Callable[[Function], Function]:
    """Makes a function a method of a class: @method("shop.cart") above def add(call).

    It may be async. The package file may bind it as a stateless function.
    """

    def register(function: Function) -> Function:
        _methods[cls, name or function.__name__] = function
        return function

    return register


class Failure(Exception):
    """Fails a call with an HTTP status and a message for the caller. Nothing changes."""

    def __init__(self, status: int, message: str, code: str = "") -> None:
        super().__init__(message)
        self.status = status if 400 <= status <= 599 else 500
        names = (known.name for known in http.HTTPStatus if known == self.status)
        self.code = code or next(names, f"STATUS_{self.status}")


@dataclasses.dataclass
class Event:
    """A CloudEvent."""

    type: str
    data: Any = None
    subject: str = ""
    extensions: Mapping[str, str] = dataclasses.field(default_factory=dict)
    # Of events that came. A stateless function may set them in the event that it returns.
    id: str = ""
    source: str = ""
    time: str = ""


@dataclasses.dataclass
class Request:
    """The HTTP request that a stateless function answers. Names of headers are in lower case."""

    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: bytes
    url: str = ""  # path and query as they came; parse_qs of urllib.parse reads repeated parameters


@dataclasses.dataclass
class Response:
    """A result with a content type of its own, and for stateless functions status and headers.

    The body is text, bytes, or an iterable of them that is sent piece by piece. A method of an
    object fails by a status that is no success: nothing changes, and the caller gets this response.
    """

    body: str | bytes | Iterable[str | bytes] = b""
    status: int = 200
    # A header that occurs several times, such as Set-Cookie, has a list of values.
    headers: Mapping[str, str | list[str]] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Timer:
    """When a method of the object is called, and with what.

    The time is a timedelta from now on, a datetime, or a schedule of repeated calls: minute, hour,
    day of the month, month and day of the week, such as "0 9 * * 1-5", or a name such as "@daily".
    """

    when: timedelta | datetime | str
    method: str = ""  # the one with the name of the timer if it is empty
    input: Any = None
    zone: str = ""  # of a schedule, such as Europe/Berlin; UTC if it is empty
    # Whether a schedule calls for each time that was missed, and not only once.
    catch_up: bool = False


def _lower(key: Any) -> str:
    if not isinstance(key, str):
        raise TypeError(f"the key of an entry must be a text, and {key!r} is none")
    return key.lower()


def _folded(original: Callable[..., Any]) -> Any:
    return lambda self, key, *rest: original(self, _lower(key), *rest)


class Entries(Dict[str, Any]):
    """The entries of an object by key. Upper and lower case are the same, as on the platform."""

    __getitem__ = _folded(dict.__getitem__)
    __setitem__ = _folded(dict.__setitem__)
    __delitem__ = _folded(dict.__delitem__)
    __contains__ = _folded(dict.__contains__)
    get = _folded(dict.get)
    pop = _folded(dict.pop)
    setdefault = _folded(dict.setdefault)

    def __init__(self, entries: Mapping[str, Any] = {}) -> None:
        super().__init__()
        self.update(entries)

    def update(self, *entries: Any, **more: Any) -> None:
        for key, value in dict(*entries, **more).items():
            self[key] = value

    def __eq__(self, other: object) -> bool:
        return super().__eq__(Entries(other) if isinstance(other, dict) else other)


class Call(Generic[State]):
    """One call: what the caller sent, and the object that it is for.

    The state is a dict of the object's entries; or a dataclass whose fields are the entries, if
    the method asks for one: def add(call: oaas.Call[Cart]). A field that is None has no entry.
    """

    partition: int = 0
    exists: bool = False  # whether the object was there before this call
    version: int = 0  # of the object before this call
    caller: str = ""  # "external", "trigger", or the method that calls; empty if unknown
    subject: str = ""  # which client calls, proved, as in caller.subject of rules; empty for others
    issuer: str = ""  # who vouches for the subject
    options: Mapping[str, str] = {}
    payload: bytes = b""  # the input as it came
    content_type: str = ""  # of the payload
    request: Request | None = None  # that a stateless function answers
    id: str = ""  # the same at each attempt
    attempt: int = 1
    depth: int = 0  # how many triggers led to this call
    deadline: float = math.inf  # the time.time() after which the platform refuses the result

    def __init__(
        self,
        cls: str,
        name: str,
        object: str = "",
        input: Any = None,
        state: Any = None,
        readonly: bool = False,
        **more: Any,  # of the above
    ) -> None:
        self.cls, self.name, self.object, self.readonly = cls, name, object, readonly
        self.input = input
        self.state: State = state
        self.result: Any = None
        self.events: list[dict[str, Any]] = []
        # Timers that are set with the commit, by name: a Timer, or only its time. None cancels one.
        self.timers: dict[str, Timer | timedelta | datetime | str | None] = {}
        self._headers: Mapping[str, str] = {}
        self._types: Mapping[str, int] = {}  # of entries that are not plain bytes
        self._made: dict[str, int] = {}  # how many calls of which address
        self._asked: list[tuple[Any, str]] = []  # calls of others by an async method
        vars(self).update(more)

    @property
    def log(self) -> _Log:
        """A logger whose lines name this call."""
        return _Log(logging.getLogger("oaas"), {"call": self})

    @property
    def change(self) -> dict[str, Any]:
        """What called this method by a trigger: an entry that changed, or a method that ended."""
        try:
            info, value = self.input["event_info"], self.input["original_payload"]
            more = info.get("context") or {}
            return {
                "on": _CHANGES.get(info.get("event_type"), ""),
                "class": info["source_cls_id"],
                "object": info["source_object_id"],
                "key": info["key"],
                "method": info.get("fn_id"),
                "value": None if value is None else _decode(base64.b64decode(value)),
                "version": int(more.get("version", 0)),
                "id": more.get("event_id", ""),
                "time": info.get("timestamp", 0) / 1000,
            }
        except (TypeError, KeyError) as error:
            raise Failure(400, "this is not what a trigger sends") from error

    @property
    def event(self) -> Event | None:
        """The CloudEvent that called this method by a subscription; None if none did."""
        given = self.options
        if self.request:
            given = {name: unquote(value) for name, value in self.request.headers.items()}
        more = {name[3:]: value for name, value in given.items() if name.startswith("ce-")}
        own = {name: more.pop(name, "") for name in ("type", "subject", "id", "source", "time")}
        more.pop("specversion", None)
        return Event(data=self.input, extensions=more, **own) if own["type"] else None

    def emit(
        self, type: str, data: Any = None, subject: str = "", extensions: Mapping[str, str] = {}
    ) -> None:
        """Sends a CloudEvent with the commit of this call."""
        if self.request:
            raise TypeError(f"a stateless function returns its event instead of emitting {type}")
        travels = _wire(data) if isinstance(data, bytes) else {"json": _decode(_encode(data))}
        event = {"type": type, "subject": subject, "data": travels}
        self.events.append({**event, "extensions": dict(extensions)} if extensions else event)

    def to(self, cls: str, object: str = "") -> Remote:
        """Another object, to call its methods; or a class, to call its stateless functions.

            left = call.to("shop.stock", "apple").reserve({"amount": 2})

        An async method awaits the result. A call that fails raises a Failure.
        """
        return Remote(self, cls, object)

    def read(self, cls: str, object: str) -> Any:
        """The entries of another object, as they were committed last, without a call of a method.

        An async method awaits them. If there is no such object, a Failure has the status 404.
        """
        return _exchange(self, _place(self, cls, object), {"accept": _JSON}, None, _stored)

    def past(self, cls: str, object: str, as_of: datetime | timedelta | int) -> Any:
        """The entries of an object as they were a timedelta ago, at a time, or in a version.

            yesterday = call.past("home.room", "kitchen", timedelta(days=1))

        The class needs a history. An async method awaits the result. If the object did not exist
        then, or the history does not go back so far, a Failure has the status 404.
        """
        path = f"{_place(self, cls, object)}?{urlencode({'as_of': _moment(as_of)})}"
        return _exchange(self, path, {"accept": _JSON}, None, _stored)

    def find(
        self,
        cls: str,
        where: str | None = None,
        sort: str | Iterable[str] | None = None,
        limit: int = 100,
        fields: str | Iterable[str] = "*",
    ) -> Any:
        """The objects of a class that match a condition: their entries by id, in order.

            hot = call.find("home.room", "temperature > 30 && online", sort="-temperature")

        At most limit of them are returned. The fields are the entries to read. They and the entries
        to sort by are separated by commas, or a list. An async method awaits the result.
        """
        found: dict[str, Entries] = {}
        select = {"where": where, "sort": _listed(sort), "fields": _listed(fields)}

        def page(cursor: str = "") -> str:
            query = {**select, "limit": str(limit - len(found)), "cursor": cursor}
            given = {name: value for name, value in query.items() if value}
            return f"{_place(self, cls, '')}/objects?{urlencode(given)}"

        def read(answer: bytes) -> Any:
            more = json.loads(answer)
            for one in more["objects"]:
                found[one["object_id"]] = Entries(one.get("fields", {}))
            cursor = more.get("next_cursor")
            return _Next(page(cursor)) if cursor and len(found) < limit else found

        return _exchange(self, page(), {"accept": _JSON}, None, read)

    def summarise(
        self,
        cls: str,
        where: str | None = None,
        group: str | Iterable[str] | None = None,
        sum: str | Iterable[str] | None = None,
        avg: str | Iterable[str] | None = None,
        min: str | Iterable[str] | None = None,
        max: str | Iterable[str] | None = None,
    ) -> Any:
        """Numbers about the objects of a class that match a condition.

            floors = call.summarise("home.room", "online", group="floor", avg="temperature")
            floors[0]  # {"group": {"floor": "attic"}, "count": 3, "avg": {"temperature": 21.5}}

        There is a dict for each value of the entries in group, and without group one for all
        objects. An async method awaits the result.
        """
        wanted = {"group": group, "sum": sum, "avg": avg, "min": min, "max": max}
        query = {"where": where, "count": "true", **{k: _listed(v) for k, v in wanted.items()}}
        given = {name: value for name, value in query.items() if value}
        path = f"{_place(self, cls, '')}/objects?{urlencode(given)}"
        return _exchange(self, path, {"accept": _JSON}, None, lambda a: json.loads(a)["groups"])


def _listed(names: str | Iterable[str] | None) -> str:
    """Names as a query has them: separated by commas."""
    return names if isinstance(names, str) else ",".join(names or ())


class _Next(str):
    """The path of the next page of an answer."""


_CHANGES = {
    1: "method.completed",
    2: "method.failed",
    3: "entry.created",
    4: "entry.updated",
    5: "entry.deleted",
    6: "entry.expired",
    7: "object.expired",
}


class _Log(logging.LoggerAdapter):  # type: ignore[type-arg]
    """Names the call in each line."""

    def process(self, message: Any, options: Any) -> tuple[Any, Any]:
        call: Any = (self.extra or {})["call"]
        place = f"{call.cls}/{call.object}" if call.object else call.cls
        return f"{place} {call.name} {call.id}: {message}", options


def _place(call: Call[Any], cls: str, object: str) -> str:
    """The path of an object, or of a class. The partition of the own object may have been chosen."""
    own = object and (cls, object) == (call.cls, call.object)
    path = f"/api/class/{quote(cls, '')}/{call.partition if own else '_'}"
    return f"{path}/objects/{quote(object, '')}" if object else path


class Remote:
    """The methods of an object, or the functions of a class, for another call."""

    def __init__(self, call: Call[Any], cls: str, object: str) -> None:
        self._call = call
        self._path = _place(call, cls, object)

    def __getattr__(self, name: str) -> Callable[..., Any]:
        path = f"{self._path}/invokes/{quote(name, '')}"
        return lambda input=None: _ask(self._call, path, input)


def run(cls: str, name: str, input: Any = None, state: Any = None, **more: Any) -> Call[Any]:
    """Runs a method and returns its call, with the result and the new state: for tests."""
    call: Call[Any] = Call(cls, name, input=input, state=state or {}, **more)
    _run(call)
    return call


def serve() -> None:
    """Listens on $PORT until SIGTERM, then finishes the calls that run."""
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    host = os.environ.get("OAAS_HOST") or ("::" if socket.has_dualstack_ipv6() else "")
    address = host, int(os.environ.get("PORT", "8080"))
    _Server.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with _Server(address, _Connection) as server:
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: threading.Thread(target=server.shutdown).start())
        threading.Thread(target=_end_late, daemon=True).start()
        server.serve_forever(poll_interval=0.05)
    while _running:  # the platform kills a process that takes too long
        time.sleep(0.01)


# How a method runs on its state.


def _run(call: Call[Any]) -> dict[str, bytes]:
    """Runs the method of a call, and returns the entries that it began with."""
    if (call.cls, call.name) not in _methods:
        known = ", ".join(sorted(f"{name} of {cls}" for cls, name in _methods))
        raise Failure(404, f"there is no method {call.name} of {call.cls} here, only {known}")
    function = _methods[call.cls, call.name]
    given, call.state = call.state, _load(function, call.state)
    state, before = call.state, _entries(call.state)
    assigned = _assigned[id(state)] = set()
    try:
        call.result = function(call)
        if inspect.isawaitable(call.result):
            call.result = _wait(call, call.result)
    except SystemExit as error:
        raise _exited(error) from error
    finally:
        del _assigned[id(state)]
    if not call.readonly and not call.request and isinstance(given, dict):
        # What was set to its default, or was made for this call, is stored as well.
        for name in {*assigned, *_made(state)}:
            if name not in Entries(given):
                before.pop(name.lower(), None)
    return before


def _exited(error: SystemExit) -> RuntimeError:
    return RuntimeError(f"a method cannot end the process: sys.exit({error})")


_assigned: dict[int, set[str]] = {}  # the fields that a running method has set, by id of its state


@functools.lru_cache(maxsize=None)
def _watch(kind: Any) -> None:
    """Makes a dataclass record the fields that a method sets, and refuse others but private ones."""
    plain = kind.__setattr__

    def assign(state: Any, name: str, value: Any) -> None:
        assigned = _assigned.get(id(state))
        if assigned is not None:
            if not hasattr(state, name) and name[0] != "_":
                fields = ", ".join(field.name for field in dataclasses.fields(kind))
                raise AttributeError(f"{kind.__name__} has no field {name}, only {fields}")
            assigned.add(name)
        plain(state, name, value)

    kind.__setattr__ = assign


def _load(function: Callable[..., Any], state: Any) -> Any:
    """The state as a method wants it."""
    kind = _state_type(function)
    if kind is None:
        return Entries(state)
    if isinstance(state, kind):
        return state
    state = Entries(state)
    names = [field.name for field in dataclasses.fields(kind)]
    return kind(**{name: state[name] for name in names if name in state})


def _made(state: Any) -> Iterator[str]:
    """The fields whose defaults are made for each call, such as an id or the time.

    The next call would make another one. What is empty needs no entry.
    """
    if dataclasses.is_dataclass(state):
        for field in dataclasses.fields(state):
            if field.default_factory is not dataclasses.MISSING and getattr(state, field.name):
                yield field.name


@functools.lru_cache(maxsize=None)
def _state_type(function: Callable[..., Any]) -> Any:
    """The dataclass that a method wants its state to be: Cart of def add(call: Call[Cart])."""
    parameter = next(iter(inspect.signature(function).parameters.values()), None)
    hint = parameter.annotation if parameter else None
    if isinstance(hint, str):
        hint = eval(hint, getattr(function, "__globals__", {}))
    (kind,) = getattr(hint, "__args__", None) or (None,)
    if kind is Any or not isinstance(kind, type) or hasattr(kind, "keys"):
        return None  # a dict, or no type at all
    if not dataclasses.is_dataclass(kind):
        raise TypeError(f"the state {kind.__name__} must be a dataclass: write @dataclass above it")
    _watch(kind)
    return kind


def _entries(state: Any) -> dict[str, bytes]:
    """The entries of a state as they are stored."""
    if dataclasses.is_dataclass(state):
        fields = {field.name: getattr(state, field.name) for field in dataclasses.fields(state)}
        state = {name: value for name, value in fields.items() if value is not None}
    entries = {}
    for key, value in Entries(state).items():
        try:
            _check_keys(value)
            entries[key] = _encode(value)
        except (TypeError, ValueError) as error:
            raise TypeError(f"the entry {key!r} cannot be stored: {error}") from error
    return entries


def _check_keys(value: Any) -> None:
    """Refuses keys that would come back as others, since JSON has only text."""
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str):
                raise TypeError(f"the key {key!r} is no text, and JSON has no others")
        value = value.values()
    elif not isinstance(value, (list, tuple)):
        return
    for inner in value:
        _check_keys(inner)


def _wait(call: Call[Any], result: Any) -> Any:
    """Waits for an async method. All of them share an event loop."""
    import asyncio  # which takes time, and most functions need none

    deadline = call.deadline

    async def guarded() -> Any:
        try:
            return await result
        except SystemExit as error:  # which would end the event loop, and all other methods with it
            raise _exited(error) from error

    async def in_time() -> Any:
        left = None if deadline == math.inf else deadline - time.time()
        result = await asyncio.wait_for(guarded(), left)
        for asked, path in call._asked:
            if inspect.getcoroutinestate(asked) == inspect.CORO_CREATED:
                try:
                    await asked
                except Failure as error:
                    text = "a call without an await has failed: %s: %s"
                    call.log.error(text, unquote(path), error)
        return result

    with _first:
        loop, thread = _loop()
    _running[threading.get_ident()] = thread, deadline + 1
    # A method that goes on although it was cancelled is not waited for.
    left = None if deadline == math.inf else max(deadline - time.time(), 0) + 5
    return asyncio.run_coroutine_threadsafe(in_time(), loop).result(left)


_first = threading.Lock()


@functools.lru_cache(maxsize=None)
def _loop() -> tuple[Any, int]:
    """The event loop, and the thread that runs it."""
    import asyncio
    from concurrent.futures import ThreadPoolExecutor

    def run() -> None:
        while True:
            with contextlib.suppress(TimeoutError, SystemExit):  # of _end_late, and of tasks
                loop.run_forever()

    loop = asyncio.new_event_loop()
    loop.set_default_executor(ThreadPoolExecutor(1000))  # calls that wait for others need one each
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return loop, thread.ident or 0


# Values: as they are in Python, as they are stored (bytes), and as they travel.


def _encode(value: Any) -> bytes:
    """Stores bytes as they are, and everything else as JSON."""
    if isinstance(value, bytes):
        return value
    try:
        return _to_json(value).encode()
    except UnicodeEncodeError:  # half of a surrogate pair, which has no UTF-8
        return json.dumps(value).encode()


def _decode(data: bytes) -> Any:
    """Reads JSON, else text, else bytes."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return data
    try:
        return _from_json(text)
    except (ValueError, RecursionError):
        return text


def _refuse(constant: str) -> Any:
    raise ValueError(f"{constant} is no JSON")


def _finite(text: str) -> float:
    number = float(text)
    return number if math.isfinite(number) else _refuse(text)  # such as 1e999, the text of an id


_to_json = json.JSONEncoder(allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode
_from_json = json.JSONDecoder(parse_constant=_refuse, parse_float=_finite).decode


def _wire(data: bytes) -> dict[str, Any]:
    try:
        return {"text": data.decode()}
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(data).decode()}


def _unwire(value: Mapping[str, str]) -> bytes:
    return value["text"].encode() if "text" in value else base64.b64decode(value["base64"])


# The exchange with the platform.

_CALL, _REPLY = "application/vnd.oaas.call+json", "application/vnd.oaas.reply+json"
_JSON, _BYTES, _TEXT = "application/json", "application/octet-stream", "text/plain; charset=utf-8"


def _answer(request: Request) -> Response:
    """Runs the method that a request is for."""
    if (request.method, request.url) == ("OPTIONS", "*"):
        return _told()
    log: Any = logging
    try:
        _check_signature(request)
        call = _call(request)
        log = call.log
        before = _run(call)
        if call.request and _entries(call.state) != before:
            raise TypeError(f"{call.name} is stateless: it has no object whose state it can change")
        if call.request and call.timers:
            raise TypeError(f"{call.name} is stateless: it has no object whose timers it can set")
        response = _response(call, call.result)
        if call.request or response.status >= 300:
            list(_lines(response.headers))  # refuses what cannot be sent
            return response
        return _reply(call, before, response)
    except Failure as failure:
        return _error(failure.status, failure.code, str(failure))
    except (Exception, SystemExit) as error:  # sys.exit is to end the call, not the others
        log.exception("%s: %s", type(error).__name__, error)
        return _error(500, "EXCEPTION", f"{type(error).__name__}: {error}")


def _check_signature(request: Request) -> None:
    """Refuses what does not come from the platform, if the function has a key to know that."""
    key = os.environ.get("OAAS_SIGNATURE_KEY")
    if not key:
        return
    import hmac  # which takes time, and open platforms need none

    headers = dict(request.headers)
    given = headers.pop("oaas-signature", "")
    if not given:
        raise Failure(401, "the request has no Oaas-Signature; call it through the gateway")
    signed = ("ce-", "oaas-")
    names = sorted(name for name in headers if name == "content-type" or name.startswith(signed))
    lines = [f"{request.method} {request.url}", *(f"{name}:{headers[name]}" for name in names)]
    text = "\n".join([*lines, "", ""]).encode("latin-1") + request.body
    right = hmac.digest(key.encode(), text, "sha256").hex()
    if not hmac.compare_digest(right.encode(), given.encode("latin-1")):
        raise Failure(401, "Oaas-Signature does not fit the request, or was made with another key")
    if "oaas-deadline" not in headers or _deadline(headers) < time.time():
        raise Failure(401, f"the request is too old: its deadline was {headers.get('oaas-deadline')}")


def _told() -> Response:
    """The methods that there are, which the platform compares with the package file."""
    names: dict[str, list[str]] = {}
    for cls, name in sorted(_methods):
        names.setdefault(cls, []).append(name)
    return Response(_encode(names), headers={"content-type": "application/vnd.oaas.methods+json"})


def _call(request: Request) -> Call[Any]:
    """The call that a request is."""
    headers = request.headers
    common: dict[str, Any] = {
        "id": headers.get("oaas-id") or headers.get("ce-id", ""),
        "attempt": int(headers.get("oaas-attempt", 1)),
        "depth": int(headers.get("oaas-depth", 0)),
        "subject": unquote(headers.get("oaas-subject", "")),
        "issuer": unquote(headers.get("oaas-issuer", "")),
        "deadline": _deadline(headers),
        "_headers": headers,
    }
    kind = headers.get("content-type", "")
    if not kind.startswith(_CALL):
        if "oaas-method" not in headers:
            raise Failure(
                415, f"this function takes {_CALL}; call its methods through the platform"
            )
        input = _input(request.body, kind)
        common.update(request=request, payload=request.body, content_type=kind)
        return Call(headers["oaas-class"], headers["oaas-method"], input=input, state={}, **common)
    told = json.loads(request.body)
    entries = told["entries"]
    payload = _unwire(told["payload"]) if told.get("payload") else b""
    common.update((name, told[name]) for name in _TOLD if name in told)
    return Call(
        told["class"],
        told["method"],
        told["object"],
        input=_input(payload, told.get("content_type") or ""),
        state={key: _decode(_unwire(value)) for key, value in entries.items()},
        payload=payload,
        _types={key: value["type"] for key, value in entries.items() if "type" in value},
        **common,
    )


def _input(payload: bytes, kind: str) -> Any:
    """What a caller sent: JSON, else text, else bytes. What is said to be JSON must be JSON."""
    if payload and kind.partition(";")[0].strip().lower() == _JSON:
        try:
            return _from_json(payload.decode())
        except (ValueError, RecursionError) as error:
            raise Failure(400, f"the payload is not valid JSON: {error}") from error
    return _decode(payload) if payload else None


_TOLD = ("partition", "readonly", "exists", "version", "caller", "options", "content_type")


def _deadline(headers: Mapping[str, str]) -> float:
    """When a request ends that has just come. If it seems to be late, clocks differ: by a minute."""
    text = headers.get("oaas-deadline", "")
    end = datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() if text else math.inf
    return end + 60 if end < time.time() else end


def _response(call: Call[Any], result: Any) -> Response:
    """A result as an HTTP response."""
    if isinstance(result, Response):
        kind = _TEXT if isinstance(result.body, str) else _BYTES
        headers = {name.lower(): value for name, value in result.headers.items()}
        return dataclasses.replace(result, headers={"content-type": kind, **headers})
    if isinstance(result, Event):
        attributes = {
            "specversion": "1.0",
            "type": result.type,
            "subject": result.subject,
            "id": result.id or call.id,
            "source": result.source or f"/oaas/{call.cls}/{call.name}",
            "time": result.time,
            **result.extensions,
        }
        data = _response(call, result.data)
        set = {f"ce-{name}": quote(value, _PLAIN) for name, value in attributes.items() if value}
        return dataclasses.replace(data, status=200, headers={**data.headers, **set})
    if result is None:
        return Response(status=204)
    kind = _BYTES if isinstance(result, bytes) else _JSON
    return Response(_encode(result), headers={"content-type": kind})


_PLAIN = "".join(chr(c) for c in range(0x21, 0x7F) if chr(c) not in '"%')


def _reply(call: Call[Any], before: dict[str, bytes], response: Response) -> Response:
    """A result together with what the method changed."""
    if isinstance(call.result, Event):
        raise TypeError(f"a method of an object emits {call.result.type} instead of returning it")
    payload = b"".join(_pieces(response.body))  # what makes the pieces may change the state
    after = _entries(call.state)
    changed = {key: _wire(data) for key, data in after.items() if data != before.get(key)}
    for key in changed.keys() & call._types.keys():
        changed[key]["type"] = call._types[key]
    deleted = [key for key in before if key not in after]
    if call.readonly:
        for key in [*changed, *deleted]:
            raise TypeError(f"{call.name} is readonly, but has changed the entry {key}")
        for event in call.events:
            raise TypeError(f"{call.name} is readonly, but has emitted {event['type']}")
        for name in call.timers:
            raise TypeError(f"{call.name} is readonly, but has set the timer {name}")
    reply: dict[str, Any] = {"set": changed, "delete": deleted, "events": call.events}
    if call.timers:
        reply["timers"] = {name: _timer(name, timer) for name, timer in call.timers.items()}
    if response.status != 204:
        reply["payload"] = _wire(payload)
        reply["content_type"] = response.headers["content-type"]
    return Response(_to_json(reply).encode(), headers={"content-type": _REPLY})


def _timer(name: str, timer: Any) -> dict[str, Any] | None:
    """A timer as it travels."""
    if timer is None:
        return None
    if not isinstance(timer, Timer):
        timer = Timer(timer)
    when = timer.when
    if isinstance(when, timedelta):
        told: dict[str, Any] = {"in": f"{when // timedelta(microseconds=1)}us"}
    elif isinstance(when, datetime):
        told = {"at": when.astimezone().isoformat()}
    elif isinstance(when, str) and (when.startswith("@") or len(when.split()) > 1):
        told = {"cron": when}
    else:
        wanted = 'timedelta, datetime or a schedule such as "0 9 * * 1-5"'
        raise TypeError(f"the timer {name} cannot be {when!r}, but {wanted}")
    if timer.input is not None:
        told["payload"] = _wire(_encode(timer.input))
        told["content_type"] = _BYTES if isinstance(timer.input, bytes) else _JSON
    # The platform refuses the last two for what is no schedule.
    rest = {"method": timer.method or name, "zone": timer.zone, "catch_up": timer.catch_up}
    return {**told, **rest}


def _error(status: int, code: str, message: str) -> Response:
    body = _encode({"error": {"code": code, "message": message}})
    return Response(body, status, {"content-type": _JSON})


def _lines(headers: Mapping[str, str | list[str]]) -> Iterator[tuple[str, str]]:
    for name, value in headers.items():
        for each in value if isinstance(value, (list, tuple)) else [value]:
            if not isinstance(each, str) or not _HEADER.fullmatch(each):
                raise TypeError(f"the header {name} cannot be {each!r}, but one line in Latin-1")
            yield name, each


_HEADER = re.compile(r"[\t\x20-\x7e\x80-\xff]*")


def _pieces(body: str | bytes | Iterable[str | bytes]) -> Iterator[bytes]:
    for piece in [body] if isinstance(body, (str, bytes)) else body:
        yield piece.encode() if isinstance(piece, str) else piece


# Calls of others.

_HANDED_ON = ("oaas-chain", "oaas-depth", "traceparent", "tracestate")


def _ask(call: Call[Any], path: str, input: Any) -> Any:
    """Calls a method on behalf of a call, and returns its result."""
    request = _response(call, input)
    headers = dict(_lines(request.headers))
    call._made[path] = call._made.get(path, 0) + 1
    if call.id:  # a repeated attempt makes the same calls again, and each has its effect once
        headers["idempotency-key"] = f"{call.id}{path}/{call._made[path]}"
    body = b"".join(_pieces(request.body))
    return _exchange(call, path, headers, body, lambda data: _decode(data) if data else None)


def _moment(as_of: Any) -> str:
    """A moment in the past as it travels."""
    if isinstance(as_of, datetime):
        return as_of.astimezone().isoformat()
    if isinstance(as_of, timedelta):
        return f"{as_of // timedelta(microseconds=1)}us"
    if isinstance(as_of, int):
        return f"v{as_of}"
    raise TypeError(f"as_of cannot be {as_of!r}, but a datetime, a timedelta or a version")


def _stored(answer: bytes) -> Entries:
    """The entries of an object in an answer of the platform."""
    entries = json.loads(answer)["entries"]
    return Entries({key: _decode(base64.b64decode(e["data"])) for key, e in entries.items()})


def _exchange(
    call: Call[Any],
    path: str,
    headers: dict[str, str],
    body: bytes | None,
    read: Callable[[bytes], Any],
) -> Any:
    """Sends a request to the platform on behalf of a call, and returns what it reads in the answer.

    Without a body it is a GET.
    """
    headers.update((name, call._headers[name]) for name in _HANDED_ON if name in call._headers)
    seconds = max(call.deadline - time.time(), 0.001)
    if seconds < math.inf:
        headers["oaas-timeout"] = f"{seconds:.3f}s"

    def send(path: str = path) -> Any:
        status, answer = _send(path, headers, body, seconds)
        if status < 400:
            result = read(answer)
            return send(result) if isinstance(result, _Next) else result
        try:
            error = json.loads(answer)["error"]
            raise Failure(status, error["message"], error["code"])
        except (ValueError, TypeError, KeyError):
            raise Failure(status, answer.decode(errors="replace")) from None

    asyncio = sys.modules.get("asyncio")
    if asyncio and asyncio._get_running_loop():
        call._asked.append((asyncio.to_thread(send), path))
        return call._asked[-1][0]
    return send()


@functools.cache
def _trust(certificate: str) -> Any:
    """Returns an SSLContext that accepts only this certificate, whatever its names are."""
    import ssl

    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.check_hostname = False
    trust.load_verify_locations(cadata=certificate)
    return trust


def _send(
    path: str, headers: dict[str, str], body: bytes | None, seconds: float
) -> tuple[int, bytes]:
    """Sends a request to the platform."""
    import http.client  # which takes time, and most functions need none

    address = urlsplit(os.environ["OAAS_URL"])
    timeout = None if seconds == math.inf else seconds
    connection: http.client.HTTPConnection
    if certificate := os.environ.get("OAAS_CERTIFICATE"):
        host, port = address.hostname or "", address.port or 80
        trust = _trust(certificate)
        connection = http.client.HTTPSConnection(host, port, timeout=timeout, context=trust)
    elif address.scheme == "https":
        connection = http.client.HTTPSConnection(address.netloc, timeout=timeout)
    else:
        connection = http.client.HTTPConnection(address.netloc, timeout=timeout)
    try:
        verb = "GET" if body is None else "POST"
        connection.request(verb, address.path.rstrip("/") + path, body, headers)
        answer = connection.getresponse()
        return answer.status, answer.read()
    except TimeoutError as error:
        raise Failure(504, f"no answer in time from {path}") from error
    except (OSError, http.client.HTTPException) as error:
        raise Failure(503, f"no answer from {address.netloc}: {error!r}") from error
    finally:
        connection.close()


# The server. Each connection has a thread, since methods may wait for whatever they like.

_running: dict[int, tuple[int, float]] = {}  # by connection: the method's thread and deadline


class _Server(socketserver.ThreadingMixIn, socketserver.TCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 1024

    def server_bind(self) -> None:
        if self.address_family == socket.AF_INET6:
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)  # IPv4, too
        super().server_bind()


class _Connection(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError, TimeoutError):
            while self.exchange():
                pass

    def exchange(self) -> bool:
        """Answers one request, and returns whether another one may follow."""
        line = [word.decode("latin-1") for word in self.rfile.readline().split()]
        if len(line) != 3:
            return False
        url, headers = urlsplit(line[1]), self.headers()
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        request = Request(line[0], unquote(url.path), query, headers, self.body(headers), line[1])
        thread = threading.get_ident()
        _running[thread] = thread, _deadline(headers)
        try:
            self.send(_answer(request), request.method == "HEAD")
        finally:  # the id of this thread will be that of another one
            del _running[thread]
        return line[2] == "HTTP/1.1" and headers.get("connection", "").lower() != "close"

    def headers(self) -> dict[str, str]:
        headers: dict[str, str] = {}
        while line := self.rfile.readline().strip().decode("latin-1"):
            name, _, value = line.partition(":")
            name, value = name.lower(), value.lstrip(" \t")  # others can be parts of characters
            headers[name] = f"{headers[name]}, {value}" if name in headers else value
        return headers

    def body(self, headers: dict[str, str]) -> bytes:
        if headers.get("expect", "").lower() == "100-continue":
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        if headers.get("transfer-encoding", "").lower() != "chunked":
            return self.rfile.read(int(headers.get("content-length", 0)))
        body = b""
        while size := int(self.rfile.readline().partition(b";")[0], 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.headers()  # of the end, which mean nothing here
        return body

    def send(self, response: Response, head: bool) -> None:
        headers, body = list(_lines(response.headers)), b""
        if isinstance(response.body, (str, bytes)):
            body = b"".join(_pieces(response.body))
            if response.status != 204:  # which has no body by itself
                headers.append(("content-length", str(len(body))))
        else:
            headers.append(("transfer-encoding", "chunked"))
        lines = [f"HTTP/1.1 {response.status} ", *map(": ".join, headers)]
        self.wfile.write("\r\n".join([*lines, "", ""]).encode("latin-1") + (b"" if head else body))
        if not isinstance(response.body, (str, bytes)) and not head:
            for piece in filter(None, _pieces(response.body)):
                self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece))
            self.wfile.write(b"0\r\n\r\n")


class _TimeIsUp(TimeoutError):
    def __init__(self) -> None:
        super().__init__("the time of the call is up")


def _end_late() -> None:
    """Ends methods that still compute after their deadline: a TimeoutError comes up in them."""
    import ctypes

    while True:
        time.sleep(0.5)
        now = time.time()
        for thread in {thread for thread, end in list(_running.values()) if now > end + 0.5}:
            if not _turns(thread):
                error = ctypes.py_object(_TimeIsUp)
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), error)


def _turns(thread: int) -> bool:
    """Whether a thread is that of the event loop, and no method holds it up."""
    if not _loop.cache_info().currsize or _loop()[1] != thread:
        return False
    turned = threading.Event()
    _loop()[0].call_soon_threadsafe(turned.set)
    return turned.wait(0.5)
