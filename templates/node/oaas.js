// The runtime of classes on oaas: their exchange with the platform, in Node's standard library.
//
//   import { method, serve } from "./oaas.js";
//
//   method("shop.cart", "add", (call) => {
//     call.state.items = (call.state.items ?? 0) + 1;
//     return { items: call.state.items };
//   });
//
//   serve();
//
// A method changes the state of its object and returns a result. The platform commits what changed
// together with the result, or nothing at all if the method fails. docs/function-contract.md of
// oaas describes the exchange; `oaas func upgrade` brings this file up to date.

import { createHmac, timingSafeEqual } from "node:crypto";
import { createServer, STATUS_CODES } from "node:http";
import { unescape } from "node:querystring";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { format } from "node:util";
import { Worker } from "node:worker_threads";

/** @typedef {import("node:http").ServerResponse} ServerResponse */

/** @type {Map<string, (call: Call<any>) => unknown>} */
const methods = new Map();

/**
 * Makes a function a method of a class. It may be async, and the package file may bind it as a
 * stateless function.
 *
 * @template {object} [State=Record<string, any>]
 * @param {string} cls
 * @param {string} name
 * @param {(call: Call<State>) => unknown} fn
 */
export function method(cls, name, fn) {
  methods.set(`${cls}/${name}`, fn);
}

/** Fails a call with an HTTP status and a message for the caller. Nothing changes. */
export class Failure extends Error {
  /**
   * @param {number} status
   * @param {string} message
   * @param {string} [code] for programs; by default the name of the status
   */
  constructor(status, message, code) {
    super(message);
    this.status = status >= 400 && status <= 599 ? status : 500;
    const name = STATUS_CODES[this.status] ?? `status ${this.status}`;
    this.code = code ?? name.toUpperCase().replaceAll("'", "").replace(/\W/g, "_");
  }
}

/** A CloudEvent that came, or that a stateless function returns. */
export class CloudEvent {
  type = "";
  id = "";
  source = "";
  subject = "";
  time = "";
  /** @type {Record<string, string>} */
  extensions = {};
  /** @type {any} */
  data = undefined;

  /** @param {Partial<CloudEvent>} attributes of which type is required */
  constructor(attributes) {
    Object.assign(this, attributes);
  }
}

/**
 * Numbers about objects. A result is null if no object has a value.
 *
 * @typedef {object} Group
 * @property {Record<string, any>} group the values that they have in common
 * @property {number} count
 * @property {Record<string, any>} sum
 * @property {Record<string, any>} avg
 * @property {Record<string, any>} min
 * @property {Record<string, any>} max
 */

/**
 * When a method of the object is called, and with what.
 *
 * @typedef {object} Timer
 * @property {number | Date | string} when milliseconds from now on, a Date, or a schedule of
 *   repeated calls: minute, hour, day of the month, month and day of the week, such as
 *   "0 9 * * 1-5", or a name such as "@daily"
 * @property {string} [method] by default the one with the name of the timer
 * @property {unknown} [input]
 * @property {string} [zone] of a schedule, such as "Europe/Berlin"; by default UTC
 * @property {boolean} [catchUp] whether a schedule calls for each time that was missed, and not
 *   only once
 */

/**
 * One call: what the caller sent, and the object that it is for.
 *
 * @template {object} [State=Record<string, any>]
 */
export class Call {
  object = "";
  readonly = false;
  partition = 0;
  /** Whether the object was there before this call. */
  exists = false;
  /** The version of the object before this call. */
  version = 0;
  /** "external", "trigger", or the method that calls; empty if unknown. */
  caller = "";
  /** Which client calls, proved, as in caller.subject of rules; empty for others. */
  subject = "";
  /** Who vouches for the subject. */
  issuer = "";
  /** @type {Record<string, string>} */
  options = {};
  /** What the caller sent: JSON, else text, else a Buffer. @type {any} */
  input = undefined;
  /** The input as it came. @type {Buffer} */
  payload = Buffer.alloc(0);
  contentType = "";
  /** The request that a stateless function answers. @type {Request | undefined} */
  request = undefined;
  /** Names the call; the same at each attempt. */
  id = "";
  attempt = 1;
  /** How many triggers led to this call. */
  depth = 0;
  /** The Date.now() after which the platform refuses the result. */
  deadline = Infinity;
  /** What the method returned. @type {any} */
  result = undefined;
  /** What the method emitted. @type {object[]} */
  events = [];
  /**
   * Timers that are set with the commit, by name: a Timer, or only its time. null cancels one.
   *
   * @type {Record<string, Timer | number | Date | string | null>}
   */
  timers = {};

  /** @type {ServerResponse | undefined} */
  #response;
  /** How many calls were made of which address. @type {Record<string, number>} */
  #made = {};
  /** @type {AbortController | undefined} */
  #end;

  /**
   * @param {string} cls
   * @param {string} name
   * @param {Partial<Call<any>>} [more] of the above, and the state
   * @param {ServerResponse} [response] that waits for the result
   */
  constructor(cls, name, { state = {}, ...more } = {}, response) {
    this.cls = cls;
    this.name = name;
    /** The entries of the object by key. What is undefined has no entry. @type {State} */
    this.state = /** @type {any} */ (new Proxy({ ...state }, anyCase));
    this.#response = response;
    Object.assign(this, more);
  }

  /** Aborts when nobody waits for the result any more: for fetch, and what else takes long. */
  get signal() {
    if (!this.#end) {
      const end = (this.#end = new AbortController());
      const left = Math.min(this.deadline - Date.now(), 2 ** 31 - 1);
      setTimeout(() => end.abort(new Failure(504, "the time of the call is up")), left).unref();
      this.#response?.once("close", () => end.abort(new Failure(503, "the call was given up")));
    }
    return this.#end.signal;
  }

  /** What called this method by a trigger: an entry that changed, or a method that ended. */
  get change() {
    const { event_info: info, original_payload: value } = this.input ?? {};
    if (!info) throw new Failure(400, "this is not what a trigger sends");
    return {
      on: changes[info.event_type] ?? "",
      class: info.source_cls_id,
      object: info.source_object_id,
      key: info.key,
      method: info.fn_id,
      value: value == null ? null : read(Buffer.from(value, "base64")),
      version: Number(info.context?.version ?? 0),
      id: info.context?.event_id ?? "",
      time: new Date(info.timestamp ?? 0),
    };
  }

  /** The CloudEvent that called this method by a subscription; undefined if none did. */
  get event() {
    const given = this.request
      ? [...this.request.headers].map(([name, value]) => [name, unescape(value)])
      : Object.entries(this.options);
    const attributes = given.filter(([name]) => name.startsWith("ce-"));
    const {
      type,
      id,
      source,
      subject = "",
      time = "",
      specversion,
      ...extensions
    } = Object.fromEntries(attributes.map(([name, value]) => [name.slice(3), value]));
    if (!type) return undefined;
    return new CloudEvent({ type, id, source, subject, time, extensions, data: this.input });
  }

  /**
   * Sends a CloudEvent with the commit of this call.
   *
   * @param {string} type
   * @param {unknown} [data]
   * @param {string} [subject]
   * @param {Record<string, string>} [extensions]
   */
  emit(type, data = null, subject = "", extensions) {
    if (this.request) {
      throw new TypeError(`a stateless function returns its event instead of emitting ${type}`);
    }
    const { text, base64 } = encode(data, `the data of ${type}`);
    const value = text === undefined ? { base64 } : { json: JSON.parse(text) };
    this.events.push({ type, subject, data: value, ...(extensions && { extensions }) });
  }

  /**
   * Another object, to call its methods; or a class, to call its stateless functions:
   *
   *     const left = await call.to("shop.stock", "apple").reserve({ amount: 2 });
   *
   * A call that fails throws a Failure.
   *
   * @template {object} [Methods=Record<string, (input?: any) => Promise<any>>]
   * @param {string} cls
   * @param {string} [object]
   * @returns {Methods}
   */
  to(cls, object) {
    const path = `${this.#place(cls, object)}/invokes/`;
    /** @type {ProxyHandler<any>} */
    const handler = {
      get: (_, name) =>
        name === "then" // which await looks for
          ? undefined
          : (/** @type {unknown} */ input) => {
              const method = path + encodeURIComponent(String(name));
              return keep(this, this.#ask(method, input));
            },
    };
    return new Proxy({}, handler);
  }

  /**
   * The entries of another object, as they were committed last, without a call of a method. If
   * there is no such object, a Failure has the status 404.
   *
   * @template {object} [State=Record<string, any>]
   * @param {string} cls
   * @param {string} object
   * @returns {Promise<State>}
   */
  read(cls, object) {
    const path = this.#place(cls, object);
    return keep(this, this.#read(path));
  }

  /**
   * The entries of an object as they were some milliseconds ago, at a Date, or in a version. The
   * class needs a history.
   *
   *     const yesterday = await call.past("home.room", "kitchen", 24 * 60 * 60 * 1000);
   *
   * If the object did not exist then, or the history does not go back so far, a Failure has the
   * status 404.
   *
   * @template {object} [State=Record<string, any>]
   * @param {string} cls
   * @param {string} object
   * @param {Date | number | { version: number }} asOf
   * @returns {Promise<State>}
   */
  past(cls, object, asOf) {
    const query = new URLSearchParams({ as_of: wireMoment(asOf) });
    return keep(this, this.#read(`${this.#place(cls, object)}?${query}`));
  }

  /**
   * The objects of a class that match a condition: a promise of their entries by id, in order.
   *
   *     const hot = await call.find("home.room", "temperature > 30", { sort: "-temperature" });
   *
   * @template {object} [State=Record<string, any>]
   * @param {string} cls
   * @param {string | null} [where] all objects match without it
   * @param {object} [options]
   * @param {string | string[] | null} [options.sort] separated by commas; -KEY is descending
   * @param {number} [options.limit] by default 100
   * @param {string | string[] | null} [options.fields] entries to read; by default all
   * @returns {Promise<Map<string, State>>}
   */
  find(cls, where, { sort, limit = 100, fields } = {}) {
    const query = { where: where ?? "", sort: String(sort ?? ""), fields: String(fields ?? "*") };
    return keep(this, this.#find(`${this.#place(cls)}/objects`, query, limit));
  }

  /**
   * Numbers about the objects of a class that match a condition: a promise of one group for each
   * value of the entries in group, or without group of one for all objects.
   *
   *     const [all] = await call.summarise("home.room", "online", { avg: "temperature" });
   *     all.avg.temperature;
   *
   * @param {string} cls
   * @param {string | null} [where] all objects match without it
   * @param {{[name in "group" | "sum" | "avg" | "min" | "max"]?: string | string[] | null}} [wanted]
   *   entries, separated by commas
   * @returns {Promise<Group[]>}
   */
  summarise(cls, where, wanted = {}) {
    const query = Object.entries({ where, count: "true", ...wanted });
    const texts = query.map(([name, value]) => [name, String(value ?? "")]);
    const given = new URLSearchParams(texts.filter(([, text]) => text));
    const headers = new Headers({ accept: "application/json" });
    const path = `${this.#place(cls)}/objects?${given}`;
    return keep(
      this,
      this.#exchange(path, { method: "GET", headers }).then((answer) => answer.groups),
    );
  }

  /**
   * The path of an object, or of a class. The partition of the own object may have been chosen.
   *
   * @param {string} cls
   * @param {string} [object]
   */
  #place(cls, object) {
    const own = cls === this.cls && object && object === this.object;
    const path = `/api/class/${encodeURIComponent(cls)}/${own ? this.partition : "_"}`;
    return object === undefined ? path : `${path}/objects/${encodeURIComponent(object)}`;
  }

  /**
   * @param {string} path
   * @returns {Promise<any>}
   */
  async #read(path) {
    const headers = new Headers({ accept: "application/json" });
    const { entries } = await this.#exchange(path, { method: "GET", headers });
    const state = Object.entries(entries).map(([key, { data }]) => [
      key,
      read(Buffer.from(data, "base64")) ?? "",
    ]);
    return new Proxy(Object.fromEntries(state), anyCase);
  }

  /**
   * @param {string} path
   * @param {Record<string, string>} query
   * @param {number} limit
   */
  async #find(path, query, limit) {
    /** @type {Map<string, any>} */
    const found = new Map();
    let cursor = "";
    do {
      const page = { ...query, limit: String(limit - found.size), cursor };
      const given = new URLSearchParams(Object.entries(page).filter(([, value]) => value));
      const headers = new Headers({ accept: "application/json" });
      const answer = await this.#exchange(`${path}?${given}`, { method: "GET", headers });
      for (const { object_id: id, fields = {} } of answer.objects) {
        found.set(id, new Proxy(fields, anyCase));
      }
      cursor = answer.next_cursor ?? "";
    } while (cursor && found.size < limit);
    return found;
  }

  /**
   * Calls a method on behalf of this call, and returns its result.
   *
   * @param {string} path
   * @param {unknown} input
   */
  async #ask(path, input) {
    const headers = new Headers();
    // A repeated attempt makes the same calls again, and each has its effect once.
    this.#made[path] = (this.#made[path] ?? 0) + 1;
    if (this.id) headers.set("idempotency-key", `${this.id}${path}/${this.#made[path]}`);
    const request = respond(this, input);
    const type = request.headers.get("content-type");
    if (type) headers.set("content-type", type);
    return this.#exchange(path, { method: "POST", headers, body: await request.arrayBuffer() });
  }

  /**
   * Sends a request to the platform on behalf of this call, and returns what the answer has.
   *
   * @param {string} path
   * @param {RequestInit & { headers: Headers }} request
   */
  async #exchange(path, request) {
    const { headers } = request;
    for (const name of ["oaas-chain", "oaas-depth", "traceparent", "tracestate"]) {
      const value = this.#response?.req.headers[name];
      if (value) headers.set(name, String(value));
    }
    if (this.deadline < Infinity) {
      headers.set("oaas-timeout", `${Math.max(this.deadline - Date.now(), 1)}ms`);
    }
    const more = { redirect: /** @type {const} */ ("manual"), signal: this.signal };
    /** @type {Response} */
    let answer;
    let result;
    try {
      answer = await internals.fetch(path, { ...request, ...more });
      result = read(Buffer.from(await answer.arrayBuffer()));
    } catch (/** @type {any} */ error) {
      const reason = this.signal.reason ?? error; // why the request has ended
      if (reason instanceof Failure) throw reason;
      throw new Failure(503, `no answer from ${process.env.OAAS_URL}: ${error?.cause ?? error}`);
    }
    if (answer.status < 400) return result;
    const { code, message = String(result) } = result?.error ?? {};
    throw new Failure(answer.status, message, code);
  }

  /**
   * Writes a line that names this call.
   *
   * @param {unknown[]} message as for console.log
   */
  log(...message) {
    const place = this.object ? `${this.cls}/${this.object}` : this.cls;
    console.log(`${place} ${this.name} ${this.id}: ${format(...message)}`);
  }
}

/**
 * The calls of others that have not ended, by the call that made them.
 *
 * @type {WeakMap<Call<any>, Set<Promise<any>>>}
 */
const open = new WeakMap();

/**
 * Has a call wait for a promise that it may have forgotten to await.
 *
 * @template Result
 * @param {Call<any>} call
 * @param {Promise<Result>} promise
 * @returns {Promise<Result>}
 */
function keep(call, promise) {
  const all = open.get(call) ?? new Set();
  open.set(call, all);
  const kept = promise.finally(() => all.delete(kept));
  all.add(kept);
  return kept;
}

const changes = [
  "",
  "method.completed",
  "method.failed",
  "entry.created",
  "entry.updated",
  "entry.deleted",
  "entry.expired",
  "object.expired",
];

/**
 * Runs a method and returns its call, with the result and the new state: for tests.
 *
 * @template {object} [State=Record<string, any>]
 * @param {string} cls
 * @param {string} name
 * @param {Partial<Call<any>>} [options] such as input and state
 * @returns {Promise<Call<State>>}
 */
export async function run(cls, name, options) {
  /** @type {Call<any>} */
  const call = new Call(cls, name, options);
  await perform(call);
  return call;
}

/** Listens on $PORT until SIGTERM, then finishes the calls that run. */
export function serve() {
  const server = createServer((request, response) => {
    /** @type {Buffer[]} */
    const body = [];
    request.on("data", (piece) => body.push(piece));
    request.on("end", () => handle(Buffer.concat(body), response));
  });
  server.keepAliveTimeout = 120_000; // longer than the platform keeps idle connections
  server.listen(Number(process.env.PORT ?? 8080), process.env.OAAS_HOST, watch);
  process.on("unhandledRejection", (error) => {
    console.error("nothing waits for what has failed here; is an await missing?", error);
  });
  for (const name of ["SIGTERM", "SIGINT"]) {
    process.on(name, () => {
      // What is still open then, such as connections to a database, must not hold up the end.
      server.close(() => setTimeout(() => process.exit(), 1000).unref());
      setInterval(() => server.closeIdleConnections(), 20).unref(); // as calls end
    });
  }
}

// How a method runs on its state.

/**
 * Runs the method of a call.
 *
 * @param {Call<any>} call
 */
async function perform(call) {
  const fn = methods.get(`${call.cls}/${call.name}`);
  if (!fn) {
    const known = [...methods.keys()].sort().join(", ");
    throw new Failure(404, `there is no method ${call.cls}/${call.name} here, only ${known}`);
  }
  /** @type {unknown} */
  let result;
  latest[1] = call.deadline;
  try {
    result = fn(call);
  } finally {
    latest[1] = 0;
  }
  call.result = await result;
  // What makes a page may call others while it is sent.
  if (open.has(call) && !(call.request && call.result instanceof Response)) await settle(call);
  if (call.request && Object.keys(call.state).length) {
    throw new TypeError(`${call.name} is stateless: it has no object whose state it can change`);
  }
  if (call.request && Object.keys(call.timers).length) {
    throw new TypeError(`${call.name} is stateless: it has no object whose timers it can set`);
  }
}

/**
 * Waits for the calls that a method has forgotten to await.
 *
 * @param {Call<any>} call
 */
async function settle(call) {
  for (const end of await Promise.allSettled(open.get(call) ?? [])) {
    if (end.status === "rejected") call.log("a call without an await has failed:", end.reason);
  }
}

/** How states spell their keys, by lower case, if another spelling was used. */
const spellings = new WeakMap();

/**
 * The key as a state spells it.
 *
 * @param {Record<string | symbol, any>} entries
 * @param {string | symbol} key
 */
function spelled(entries, key) {
  if (typeof key !== "string" || Object.hasOwn(entries, key)) return key;
  if (!spellings.has(entries)) {
    const keys = Object.keys(entries).map((key) => [key.toLowerCase(), key]);
    spellings.set(entries, new Map(/** @type {[string, string][]} */ (keys)));
  }
  return spellings.get(entries).get(key.toLowerCase()) ?? key;
}

/**
 * Makes upper and lower case of keys the same, as on the platform.
 *
 * @type {ProxyHandler<Record<string | symbol, any>>}
 */
const anyCase = {
  get(entries, key) {
    const name = spelled(entries, key);
    const inherited = !Object.hasOwn(entries, name);
    return inherited && (name === "constructor" || name === "__proto__")
      ? undefined
      : entries[name];
  },
  set(entries, key, value) {
    if (!Object.isExtensible(entries)) {
      throw new Error(`${String(key)} is set after the end of the call; is an await missing?`);
    }
    const name = spelled(entries, key);
    spellings.get(entries)?.set(String(name).toLowerCase(), name);
    const property = { value, writable: true, enumerable: true, configurable: true };
    return Reflect.defineProperty(entries, name, property);
  },
  has: (entries, key) => Object.hasOwn(entries, spelled(entries, key)),
  deleteProperty: (entries, key) => delete entries[spelled(entries, key)],
  getOwnPropertyDescriptor: (entries, key) =>
    Object.getOwnPropertyDescriptor(entries, spelled(entries, key)),
};

// Values: as they are in JavaScript, and as they travel.

/** @typedef {{ text?: string, base64?: string, type?: number }} Wire */

/**
 * Bytes travel as they are, and everything else as JSON.
 *
 * @param {unknown} value
 * @param {string} name for the error
 * @returns {Wire}
 */
function encode(value, name) {
  if (value instanceof Uint8Array) return { base64: Buffer.from(value).toString("base64") };
  if (isPlain(value, 20)) return { text: JSON.stringify(value) };
  const text = JSON.stringify(value, function (key, inner) {
    if (isLost(inner, this[key])) {
      throw new TypeError(`${name} has ${format(this[key])}, which JSON cannot hold`);
    }
    return inner;
  });
  return { text };
}

/**
 * Whether a value certainly has nothing that JSON cannot hold. Most have not, and JSON.stringify is
 * several times faster if it need not ask about each part.
 *
 * @param {any} value
 * @param {number} depth to which it is looked at
 * @returns {boolean}
 */
function isPlain(value, depth) {
  if (typeof value !== "object") {
    if (typeof value === "number") return Number.isFinite(value);
    return typeof value !== "function" && typeof value !== "symbol";
  }
  if (value === null) return true;
  const above = Object.getPrototypeOf(value);
  if (depth === 0 || (above !== Object.prototype && above !== Array.prototype)) return false;
  for (const key in value) if (!isPlain(value[key], depth - 1)) return false;
  return true;
}

/**
 * Whether JSON.stringify would silently write another value.
 *
 * @param {unknown} value
 * @param {unknown} original before its toJSON
 */
function isLost(value, original) {
  if (typeof value === "number") return !Number.isFinite(value);
  if (value === null) return original instanceof Date; // an invalid one
  if (typeof value === "object") {
    // Promises, errors, maps and the like have nothing that JSON sees.
    const above = Object.getPrototypeOf(value);
    const isPlain = Array.isArray(value) || !above || !Object.getPrototypeOf(above);
    return ArrayBuffer.isView(original) || (!isPlain && Object.keys(value).length === 0);
  }
  return typeof value === "function" || typeof value === "symbol";
}

/**
 * Reads JSON, else text, else bytes.
 *
 * @param {Wire} value
 */
function decode({ text, base64 = "" }) {
  return text === undefined ? Buffer.from(base64, "base64") : parse(text);
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Reads bytes as JSON, else as text, else as they are; undefined if there are none.
 *
 * @param {Buffer} data
 */
function read(data) {
  if (data.length === 0) return undefined;
  try {
    return parse(utf8.decode(data));
  } catch {
    return data;
  }
}

/** @param {string} text */
function parse(text) {
  try {
    const value = JSON.parse(text);
    return Math.abs(value) === Infinity ? text : value; // such as 1e999, the text of an id
  } catch {
    return text;
  }
}

// The exchange with the platform.

const CALL = "application/vnd.oaas.call+json";
const REPLY = "application/vnd.oaas.reply+json";

/**
 * Answers one request.
 *
 * @param {Buffer} body
 * @param {ServerResponse} response
 */
async function handle(body, response) {
  /** @type {Call<any> | undefined} */
  let call;
  if (response.req.method === "OPTIONS" && response.req.url === "*") {
    return send(response, 200, "application/vnd.oaas.methods+json", told());
  }
  running++;
  try {
    checkSignature(response.req, body);
    const type = response.req.headers["content-type"];
    const told = type?.startsWith(CALL) && JSON.parse(String(body));
    call = told ? onObject(told, response) : stateless(body, response);
    latest[0] = Math.max(latest[0], call.deadline);
    await perform(call);
    const failed = call.result instanceof Response && !call.result.ok;
    if (!told || failed) {
      await forward(respond(call, call.result), response);
      return await settle(call);
    }
    const changes = await reply(call, told.entries);
    Object.preventExtensions(call.state);
    send(response, 200, REPLY, changes);
  } catch (error) {
    const failure = error instanceof Failure ? error : new Failure(500, String(error), "EXCEPTION");
    if (failure !== error) (call ?? console).log(error);
    if (response.headersSent) return void response.destroy(); // what was sent is not all
    const { status, code, message } = failure;
    send(response, status, "application/json", { error: { code, message } });
  } finally {
    if (--running === 0) latest[0] = 0;
  }
}

/**
 * Refuses what does not come from the platform, if the function has a key to know that.
 *
 * @param {import("node:http").IncomingMessage} request
 * @param {Buffer} body
 */
function checkSignature({ method, url, headers }, body) {
  const key = process.env.OAAS_SIGNATURE_KEY;
  if (!key) return;
  const { "oaas-signature": given, ...others } = headers;
  if (!given) {
    throw new Failure(401, "the request has no Oaas-Signature; call it through the gateway");
  }
  const names = Object.keys(others).filter((name) => /^(content-type$|ce-|oaas-)/.test(name));
  const lines = names.sort().map((name) => `${name}:${others[name]}\n`);
  const text = Buffer.from(`${method} ${url}\n${lines.join("")}\n`, "latin1");
  const right = createHmac("sha256", key).update(text).update(body).digest("hex");
  const pair = [right, String(given)].map((text) => Buffer.from(text));
  if (pair[0].length !== pair[1].length || !timingSafeEqual(pair[0], pair[1])) {
    throw new Failure(401, "Oaas-Signature does not fit the request, or was made with another key");
  }
  const deadline = String(others["oaas-deadline"]);
  if (!(Date.parse(deadline) > Date.now() - 60_000)) {
    throw new Failure(401, `the request is too old: its deadline was ${deadline}`);
  }
}

/** The methods that there are, by class, which the platform compares with the package file. */
function told() {
  /** @type {Record<string, string[]>} */
  const names = {};
  for (const key of [...methods.keys()].sort()) {
    const [cls, name] = key.split(/\/(.*)/s);
    (names[cls] ??= []).push(name);
  }
  return names;
}

/**
 * @param {ServerResponse} response
 * @param {number} status
 * @param {string} type
 * @param {unknown} value
 */
function send(response, status, type, value) {
  const text = JSON.stringify(value);
  const length = Buffer.byteLength(text);
  response.writeHead(status, { "content-type": type, "content-length": length }).end(text);
}

/**
 * Sends a web response, piece by piece as it comes.
 *
 * @param {Response} from
 * @param {ServerResponse} to
 */
async function forward(from, to) {
  const headers = new Headers(from.headers);
  if (from.url && headers.has("content-encoding")) {
    // The answer of a fetch, whose body is not compressed any more.
    headers.delete("content-encoding");
    headers.delete("content-length");
  }
  to.writeHead(from.status, [...headers].flat());
  if (!from.body) return void to.end();
  await pipeline(Readable.fromWeb(/** @type {any} */ (from.body)), to);
}

/**
 * What the headers of a request say of its call.
 *
 * @param {import("node:http").IncomingHttpHeaders} headers
 */
function meta(headers) {
  let deadline = Date.parse(String(headers["oaas-deadline"])) || Infinity;
  if (deadline < Date.now()) deadline += 60_000; // the platform is not late: clocks differ
  return {
    id: String(headers["oaas-id"] ?? headers["ce-id"] ?? ""),
    attempt: Number(headers["oaas-attempt"] ?? 1),
    depth: Number(headers["oaas-depth"] ?? 0),
    subject: unescape(String(headers["oaas-subject"] ?? "")),
    issuer: unescape(String(headers["oaas-issuer"] ?? "")),
    deadline,
  };
}

/**
 * What a caller sent: JSON, else text, else bytes. What is said to be JSON must be JSON.
 *
 * @param {Buffer} payload
 * @param {string} type
 */
function sent(payload, type) {
  if (payload.length && /^application\/json\s*(;|$)/i.test(type)) {
    try {
      return JSON.parse(utf8.decode(payload));
    } catch (error) {
      throw new Failure(400, `the payload is not valid JSON: ${error}`);
    }
  }
  return read(payload);
}

/**
 * The call of a method of an object.
 *
 * @param {any} told
 * @param {ServerResponse} response
 */
function onObject(told, response) {
  const { object, readonly, partition, version, exists, options = {}, caller = "" } = told;
  const state = Object.fromEntries(
    Object.entries(told.entries).map(([key, value]) => [key, decode(value)]),
  );
  const call = new Call(told.class, told.method, { state }, response);
  Object.assign(call, meta(response.req.headers));
  Object.assign(call, { object, readonly, partition, version, exists, options, caller });
  if (told.payload) {
    const { text, base64 } = told.payload;
    call.payload = text === undefined ? Buffer.from(base64, "base64") : Buffer.from(text);
    call.contentType = told.content_type ?? "";
    call.input = sent(call.payload, call.contentType);
  }
  return call;
}

/**
 * The call of a stateless function, which gets the request as it came.
 *
 * @param {Buffer} payload
 * @param {ServerResponse} response
 */
function stateless(payload, response) {
  const { headers, method = "", url } = response.req;
  const name = headers["oaas-method"];
  if (!name) {
    throw new Failure(415, `this function takes ${CALL}; call its methods through the platform`);
  }
  const request = new Request(`http://${headers.host}${url}`, {
    method,
    headers: Object.entries(headers).map(([name, value]) => [name, String(value)]),
    body: ["GET", "HEAD"].includes(method) ? undefined : new Uint8Array(payload),
  });
  const contentType = headers["content-type"] ?? "";
  const more = { ...meta(headers), request, payload, input: sent(payload, contentType), contentType };
  return new Call(String(headers["oaas-class"]), String(name), more, response);
}

/**
 * A result as a web response.
 *
 * @param {Call<any>} call
 * @param {unknown} result
 * @returns {Response}
 */
function respond(call, result) {
  if (result instanceof Response) return result;
  if (result === undefined) return new Response(undefined, { status: 204 });
  if (result instanceof CloudEvent) {
    const { type, subject, time, data, extensions } = result;
    const id = result.id || call.id;
    const source = result.source || `/oaas/${call.cls}/${call.name}`;
    const response = new Response(respond(call, data).body, respond(call, data));
    const attributes = { specversion: "1.0", type, id, source, subject, time, ...extensions };
    for (const [name, value] of Object.entries(attributes)) {
      const plain = String(value).replace(/[^!#$&-~]+/g, encodeURIComponent);
      if (plain) response.headers.set(`ce-${name}`, plain);
    }
    return response;
  }
  const { text, base64 = "" } = encode(result, "the result");
  const body = text === undefined ? Buffer.from(base64, "base64") : Buffer.from(text);
  const type = text === undefined ? "application/octet-stream" : "application/json";
  const headers = { "content-type": type, "content-length": String(body.length) };
  return new Response(new Uint8Array(body), { headers });
}

/**
 * The reply to the call of a method of an object: the result, and what has changed.
 *
 * @param {Call<any>} call
 * @param {Record<string, Wire>} entries as they came
 */
async function reply(call, entries) {
  const { result, events } = call;
  if (result instanceof CloudEvent) {
    throw new TypeError(`a method of an object emits ${result.type} instead of returning it`);
  }
  const before = new Map(Object.entries(entries));
  /** @type {[string, Wire][]} */
  const set = [];
  for (const key of Object.keys(call.state)) {
    const value = call.state[key];
    if (value === undefined) continue;
    const name = key.toLowerCase();
    const now = encode(value, `the entry ${key}`);
    const old = before.get(name);
    now.type = old?.type;
    if (!old || !isSame(old, now)) set.push([name, now]);
    before.delete(name);
  }
  /** @type {Wire | undefined} */
  let payload;
  /** @type {string | null | undefined} */
  let type;
  if (result instanceof Response) {
    payload = { base64: Buffer.from(await result.arrayBuffer()).toString("base64") };
    type = result.headers.get("content-type");
  } else if (result !== undefined) {
    payload = encode(result, "the result");
    type = payload.text && "application/json";
  }
  const gone = [...before.keys()];
  if (call.readonly) {
    const [key] = [...set.map(([name]) => name), ...gone];
    if (key) throw new TypeError(`${call.name} is readonly, but has changed the entry ${key}`);
    const [event] = /** @type {{ type: string }[]} */ (events);
    if (event) throw new TypeError(`${call.name} is readonly, but has emitted ${event.type}`);
    const [timer] = Object.keys(call.timers);
    if (timer) throw new TypeError(`${call.name} is readonly, but has set the timer ${timer}`);
  }
  const timers = Object.entries(call.timers).map(([name, timer]) => [name, wireTimer(name, timer)]);
  return {
    set: Object.fromEntries(set),
    delete: gone,
    events,
    timers: timers.length ? Object.fromEntries(timers) : undefined,
    payload,
    content_type: type,
  };
}

/**
 * A timer as it travels.
 *
 * @param {string} name
 * @param {Timer | number | Date | string | null} timer
 */
function wireTimer(name, timer) {
  if (timer === null || timer === undefined) return null;
  const isWhole = typeof timer === "object" && !(timer instanceof Date);
  /** @type {Timer} */
  const { when, method = name, input, zone, catchUp } = isWhole ? timer : { when: timer };
  const told = { method, zone, catch_up: catchUp };
  if (input !== undefined) {
    const payload = encode(input, `the input of the timer ${name}`);
    const type = payload.text === undefined ? "application/octet-stream" : "application/json";
    Object.assign(told, { payload, content_type: type });
  }
  if (typeof when === "string" && /^@|\s/.test(when)) return { ...told, cron: when };
  if (Number.isFinite(when)) return { ...told, in: `${when}ms` };
  if (when instanceof Date && !isNaN(+when)) return { ...told, at: when.toISOString() };
  const wanted = 'milliseconds, a Date or a schedule such as "0 9 * * 1-5", also as { when }';
  const found = format(when === undefined ? timer : when);
  throw new TypeError(`the timer ${name} cannot be ${found}, but ${wanted}`);
}

/**
 * A moment in the past as it travels.
 *
 * @param {any} asOf
 */
function wireMoment(asOf) {
  if (typeof asOf === "number") return `${asOf}ms`;
  if (asOf instanceof Date) return asOf.toISOString();
  if (Number.isInteger(asOf?.version)) return `v${asOf.version}`;
  throw new TypeError(`asOf cannot be ${format(asOf)}, but a Date, milliseconds or { version }`);
}

/**
 * Whether an entry still has the value that it came with, which others may have spelled otherwise.
 *
 * @param {Wire} old
 * @param {Wire} now
 */
function isSame(old, now) {
  if (old.text === now.text && old.base64 === now.base64) return true;
  const again = encode(decode(old), "the entry");
  return again.text === now.text && again.base64 === now.base64;
}

/** What oaastest.js works with, and nothing else should. */
export const internals = {
  changes,
  decode,
  encode,
  handle,
  /** @type {(path: string, request: RequestInit) => Promise<Response>} */
  fetch: (path, request) => {
    const certificate = process.env.OAAS_CERTIFICATE;
    const url = process.env.OAAS_URL + path;
    return certificate ? fetchEncrypted(url, request, certificate) : fetch(url, request);
  },
};

/** @type {import("node:https").Agent | undefined} */
let agent;

/**
 * Does what fetch does, for a server with this certificate, whatever its names are.
 *
 * @param {string} url
 * @param {RequestInit} request
 * @param {string} certificate
 * @returns {Promise<Response>}
 */
async function fetchEncrypted(url, { method, headers, body, signal }, certificate) {
  const https = await import("node:https"); // which most functions need not load
  agent ??= new https.Agent({ ca: certificate, checkServerIdentity: () => undefined, keepAlive: true });
  const { hostname, port, pathname, search } = new URL(url);
  const to = { agent, hostname, port: port || 80, path: pathname + search };
  const more = { method, headers: Object.fromEntries(new Headers(headers)), signal: signal ?? undefined };
  const answer = await new Promise((resolve, reject) => {
    const request = https.request({ ...to, ...more }, resolve).on("error", reject);
    request.end(body && Buffer.from(/** @type {ArrayBuffer} */ (body)));
  });
  const pieces = [];
  for await (const piece of answer) pieces.push(piece);
  return new Response(pieces.length ? Buffer.concat(pieces) : null, { status: answer.statusCode });
}

// A method that computes without an end holds up all others, so the event loop is watched by a
// thread: when no running call has time left, and the loop does not turn, the process is killed,
// and the platform starts another one.

/** How many calls run; the latest of their deadlines, and that of the method which computes. */
let running = 0;
const latest = new Float64Array(new SharedArrayBuffer(16));

function watch() {
  const code = `
    const { parentPort: loop, workerData: latest } = require("node:worker_threads");
    const say = (text) => require("node:fs").writeSync(2, text + "\\n");
    let asked = false;
    loop.on("message", () => (asked = false));
    setInterval(() => {
      const end = latest[1] || latest[0];
      if (end === 0 || Date.now() < end + 500) return;
      if (asked) {
        say("a method computes on after its time is up, and holds up all others: the process ends");
        process.kill(process.pid, "SIGKILL");
      }
      asked = true;
      loop.postMessage(0);
    }, 1000);`;
  const watcher = new Worker(code, { eval: true, workerData: latest });
  watcher.on("message", () => watcher.postMessage(0));
  watcher.unref();
}
