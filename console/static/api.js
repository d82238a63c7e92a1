// Requests to the server that the console comes from: `oaas dev`, a Package Manager or a gateway.

// The console is one folder below the root, also behind a proxy that adds a path of its own.
const root = new URL("..", document.baseURI).href;

/** Routes of the server, such as "GET /api/class". @type {Set<string>} */
const routes = new Set();

/** The environment whose classes are shown; "" is the default one. It is in the address: /ui/?env=east#/classes */
export const environment = new URLSearchParams(location.search).get("env") ?? "";

/** The Package Manager forwards to a gateway what is below this path. */
const proxy = "/api/gateway" + (environment && `/env/${encodeURIComponent(environment)}`);
let forwarded = false;
/** Why the routes of the gateway behind a Package Manager are not known yet. @type {Failure | undefined} */
export let unreached;

/** Learns which routes there are. Pages that need others are left out. */
export async function learn() {
	await learnFrom("/openapi.json");
	if (!has("GET /api/class") && has("GET /api/gateway/{path}")) await learnGateway();
}

/** Learns the routes of the gateway behind a Package Manager. One without a gateway shows what it knows itself. */
export async function learnGateway() {
	try {
		await learnFrom(`${proxy}/openapi.json`);
		[forwarded, unreached] = [true, undefined];
	} catch (error) {
		const passes = error instanceof Failure && (error.status === 0 || error.status >= 500) && !error.message.includes("not configured");
		unreached = passes ? error : undefined;
	}
}

/**
 * Returns the environments with a gateway of their own, if this is a Package Manager of several.
 * @returns {Promise<string[]>}
 */
export async function environments() {
	if (has("GET /api/v1/projects") || !has("GET /api/v1/envs")) return []; // oaas dev is one environment
	/** @type {{name: string, gateway_url?: string}[]} */
	const list = await get("/api/v1/envs");
	return list.length > 1 ? list.filter((e) => e.gateway_url).map((e) => e.name) : [];
}

/** @param {string} path */
async function learnFrom(path) {
	/** @type {{paths: {[path: string]: object}}} */
	const document = await get(path);
	for (const [path, methods] of Object.entries(document.paths)) {
		for (const method of Object.keys(methods)) routes.add(`${method.toUpperCase()} ${path}`);
	}
}

/**
 * Reports whether the server has a route for the user, such as "GET /api/v1/packages/{name}".
 * @param {string} route
 */
export const has = (route) => routes.has(route) && may(roleFor(route), /\/v1\/(activity|topology)$/.test(route) ? "*" : "");

/**
 * Fills in a path: what stands for a part of it is encoded. Browsers take "." and ".." out of the paths of
 * requests, also as %2E, so the platform reads %252E for a dot there.
 * @param {TemplateStringsArray} path
 * @param {...(string | number)} parts
 */
export const at = (path, ...parts) => String.raw({ raw: path }, ...parts.map((part, i) =>
	(/^\.\.?$/.test(String(part)) && /^\/[^?]*$/.test(path.slice(0, i + 1).join("")) ? "%252E".repeat(String(part).length) : encodeURIComponent(part))));

/**
 * Writes the filter of a page into its address, unless the user is on the way to another page: the page
 * that is left learns of that later than the address.
 * @param {string} page such as "#/activity"
 * @param {URLSearchParams} filter
 */
export function keepFilter(page, filter) {
	if (location.hash.split("?")[0].replace(/\/+$/, "") !== page) return;
	try {
		history.replaceState(null, "", page + (filter.size > 0 ? `?${filter}` : ""));
	} catch { /* Some browsers refuse more than a hundred changes in some seconds, such as of a place in a long list. */ }
}

/**
 * Returns the address of a path of the server, or of the gateway behind it.
 * @param {string} path
 */
export const address = (path) => root + (forwarded && /^\/(api\/(class|can-i|v1\/activity))/.test(path) ? proxy + path : path).slice(1);

/** Why a request failed. */
export class Failure extends Error {
	/**
	 * @param {string} message
	 * @param {{status?: number, code?: string, problems?: {path: string, message: string}[]}} [o]
	 */
	constructor(message, o = {}) {
		super(message);
		this.status = o.status ?? 0;
		this.code = o.code ?? "";
		this.problems = o.problems;
	}
}

/**
 * Reads the reason out of an answer, in the forms of the gateway and of the Package Manager.
 * @param {Response} answer
 */
async function failureOf(answer) {
	let text = await answer.text().catch(() => "");
	if (answer.status === 401) text = text.replace(/: send a token in [^"]*/, ""); // that is for programs
	const o = { status: answer.status, code: answer.headers.get("Oaas-Error") ?? "" };
	try {
		const { error, problems } = JSON.parse(text);
		if (typeof error === "string") return new Failure(error, { ...o, problems });
		if (error?.message) return new Failure(error.message, { ...o, code: error.code });
	} catch { /* it is no JSON, and shown as it came */ }
	return new Failure(text.slice(0, 2000) || `the platform answered ${answer.status} ${answer.statusText}`, o);
}

/**
 * Who the user is, as the platform sees it. On an open platform, and on a server that does not say,
 * everything is offered.
 * @type {{protected: boolean, subject?: string, issuer?: string, device?: string, roles: {role: string, package?: string}[]}}
 */
export let user = { protected: false, roles: [] };

const roleNames = ["viewer", "caller", "developer", "operator"];

/**
 * Reports whether the user has a role: for a package, for any, or for all ("*").
 * @param {string} role
 * @param {string} [pkg]
 */
export const may = (role, pkg) => !user.protected || !role ||
	user.roles.some((r) => roleNames.indexOf(r.role) >= roleNames.indexOf(role) && (!pkg || !r.package || r.package === pkg));

/**
 * Returns the role that a route needs, or "" if the rules of a class decide.
 * @param {string} route
 */
function roleFor(route) {
	if (/dead-letters|\/v1\/activity|\/logs$/.test(route)) return "developer";
	if (!route.includes(" /api/v1/")) return "";
	return route.startsWith("GET ") ? "viewer" : "developer";
}

/**
 * Asks whether the user may call a method, or read or write an object or a whole class.
 * @param {"call" | "read" | "write"} what
 * @param {string} on
 * @param {string} [method]
 * @returns {Promise<boolean>}
 */
export async function allowed(what, on, method = "") {
	if (!user.protected || !routes.has("GET /api/can-i")) return true;
	return (await get(`/api/can-i?${new URLSearchParams({ do: what, on, method })}`)).allowed;
}

/**
 * Reports whether the user may follow all that happens on the platform. A gateway alone does not say which roles
 * the user has, so it is asked.
 * @param {AbortSignal} signal
 */
export async function followsAll(signal) {
	if (!has("GET /api/v1/activity")) return false;
	if (!user.protected || routes.has(me)) return true;
	return send("HEAD", "/api/v1/activity", { signal }).then(() => true, (error) => {
		if (error instanceof Failure && error.status === 403) return false;
		throw error;
	});
}

/** The cookie with the token of the user, for links too. It has the name that the platform knows. */
const cookie = "oaas_token";
export const tokenOf = () => document.cookie.split("; ").find((c) => c.startsWith(`${cookie}=`))?.slice(cookie.length + 1) ?? "";

/**
 * Keeps a token until the browser is closed, or forgets it if it is empty.
 * @param {string} token
 */
export function keepToken(token) {
	document.cookie = `${cookie}=${token}; path=${new URL(root).pathname}; samesite=strict` +
		(location.protocol === "https:" ? "; secure" : "") + (token ? "" : "; max-age=0");
	if (tokenOf() !== token) throw new Failure("The browser cannot keep this token: it is too long, or has characters that no token has.");
}

/**
 * `ask` gets the reason for which the platform wants a token, and returns one, or "" for none;
 * `changed` is called when another user is logged in.
 */
export const login = { ask: async (/** @type {string} */ _) => "", changed: () => {} };
/** @type {Promise<boolean> | null} */
let asking = null;
let declined = false;

/**
 * Has the user log in, once for all requests that wait for it. It returns whether to try again.
 * @param {string} why
 * @param {string} tried the token that was refused
 * @param {boolean} wanted whether the user has just asked for something
 */
async function loggedIn(why, tried, wanted) {
	if (tokenOf() !== tried) return true;
	if (declined && !wanted) return false;
	asking ??= (async () => {
		const token = await login.ask(why);
		declined = !token;
		if (token) keepToken(token);
		await identify();
		return !declined;
	})().finally(() => { asking = null; });
	return asking;
}

let identified = ""; // the token of the user, as far as the page knows
const me = "GET /api/v1/access/me";

/** Learns who the user is. */
export async function identify() {
	const token = identified = tokenOf();
	if (!routes.has(me)) {
		// A gateway alone does not say who the user is, but what the user may do. It reads the cookie.
		user = { protected: Boolean(token), roles: [{ role: "operator" }] };
		return login.changed();
	}
	const headers = { ...token && { Authorization: `Bearer ${token}` } };
	const answer = await fetch(address("/api/v1/access/me"), { headers }).catch(() => null);
	const found = answer?.ok ? await answer.json() : answer?.status === 401 ? { protected: true, roles: [] } : user;
	if (token !== identified) return; // somebody else has logged in meanwhile
	user = found;
	login.changed();
}

/** Called with false when the server does not answer, and with true when it does again. */
export const connection = { changed: (/** @type {boolean} */ _) => {}, up: true };

/** @param {boolean} up */
function connected(up) {
	if (connection.up === up) return;
	connection.up = up;
	connection.changed(up);
}

/** @typedef {{body?: BodyInit, headers?: Record<string, string>, signal?: AbortSignal}} Options */

/**
 * Sends a request. It throws a Failure unless the answer is a success.
 * @param {string} method
 * @param {string} path
 * @param {Options} [o]
 */
export async function send(method, path, o = {}) {
	let answer;
	const token = tokenOf();
	if (token !== identified) void identify(); // another tab has logged in or out
	try {
		// An open gateway would pass it on to functions.
		const wanted = token && (user.protected && routes.has(me) || path.startsWith("/api/v1/"));
		answer = await fetch(address(path), { method, ...o, headers: { ...o.headers, ...wanted && { Authorization: `Bearer ${token}` } } });
	} catch (error) {
		if (o.signal?.aborted) throw error;
		connected(false);
		throw new Failure(`${new URL(root).host} does not answer. Is the platform running?`, { code: "OFFLINE" });
	}
	connected(true);
	if (answer.ok) return answer;
	const failure = await failureOf(answer);
	if (answer.status === 401 && await loggedIn(failure.message, token, method !== "GET")) return send(method, path, o);
	throw failure;
}

/**
 * Gets a JSON document.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export const get = async (path, signal) => (await send("GET", path, { signal, headers: { Accept: "application/json" } })).json();

/**
 * Sends a JSON document and returns the one that comes back, if any.
 * @param {string} method
 * @param {string} path
 * @param {unknown} [document]
 */
export async function post(method, path, document) {
	const answer = await send(method, path, document === undefined ? {} : { body: JSON.stringify(document), headers: { "Content-Type": "application/json" } });
	const text = await answer.text();
	return text ? JSON.parse(text) : null;
}

/**
 * Returns the lines of an answer as they arrive, several at once.
 * @param {Response} answer
 */
export async function* linesOf(answer) {
	const reader = /** @type {ReadableStream<Uint8Array>} */ (answer.body).getReader(), decoder = new TextDecoder();
	let rest = "";
	try {
		for (let part = await reader.read(); !part.done; part = await reader.read()) {
			const lines = (rest + decoder.decode(part.value, { stream: true })).split("\n");
			rest = lines.pop() ?? "";
			yield lines;
		}
	} finally {
		reader.cancel().catch(() => {}); // who has read enough leaves no connection open
	}
}

/** Time in ms after which a silent stream counts as broken. One that has empty lines gets one at least every 30 seconds. */
const silence = 75_000;

/**
 * Follows a stream of JSON documents, one a line: changes as server-sent events, or lines of plain
 * JSON. `items` gets what has arrived once a frame. While the page is hidden, the stream is closed:
 * browsers allow six connections for all tabs together. Changes continue where they stopped; for
 * other streams, `again` is called, and they begin anew.
 * @template T
 * @param {string} path
 * @param {{signal: AbortSignal, items: (list: T[]) => void, again?: () => void, state?: (live: boolean, why?: Failure) => void}} o
 */
export async function follow(path, o) {
	/** @type {T[]} */
	let waiting = [];
	let position = "", pinged = false;
	/** The event of which not all lines have come. */
	let event = { id: "", kind: "", data: "" };
	const flush = () => {
		const list = waiting;
		waiting = [];
		if (!o.signal.aborted && list.length > 0) o.items(list);
	};
	const add = (/** @type {string} */ text) => {
		const item = JSON.parse(text);
		if (event.kind === "error") throw new Failure(item.error?.message ?? text, item.error); // the last event of a stream
		if (waiting.length === 0) requestAnimationFrame(flush);
		waiting.push(item);
	};
	const take = (/** @type {string} */ line) => {
		if (line.startsWith("id: ")) event.id = line.slice(4);
		else if (line.startsWith("event: ")) event.kind = line.slice(7);
		else if (line.startsWith("data: ")) event.data = line.slice(6);
		else if (line[0] === "{") add(line);
		else if (line === "") { // an event counts as a whole, or comes again
			pinged = true;
			if (event.data) add(event.data);
			position = event.id;
			event = { id: position, kind: "", data: "" };
		}
	};
	while (!o.signal.aborted) {
		await visible(o.signal);
		const closing = new AbortController();
		const close = () => { if (document.hidden || o.signal.aborted) closing.abort(); };
		document.addEventListener("visibilitychange", close);
		o.signal.addEventListener("abort", close);
		let quiet = 0;
		const heard = () => {
			clearTimeout(quiet);
			quiet = setTimeout(() => {
				if (!pinged) return; // the logs of oaas dev are silent as long as nothing happens
				o.state?.(false);
				closing.abort();
			}, silence);
		};
		heard();
		try {
			const url = new URL(path, "http://x");
			if (position) url.searchParams.set("from", position);
			event = { id: position, kind: "", data: "" };
			const answer = await send("GET", url.pathname + url.search, { signal: closing.signal });
			if (!position) {
				waiting = []; // they come again
				o.again?.();
			}
			o.state?.(true);
			for await (const lines of linesOf(answer)) {
				heard();
				lines.forEach(take);
			}
		} catch (error) {
			if (o.signal.aborted) return;
			if (error instanceof Failure && error.status === 400) position = ""; // such as of a class that has fewer partitions now
			if (!closing.signal.aborted) o.state?.(false, error instanceof Failure ? error : undefined);
		} finally {
			clearTimeout(quiet);
			document.removeEventListener("visibilitychange", close);
			o.signal.removeEventListener("abort", close);
		}
		if (!closing.signal.aborted) await new Promise((done) => setTimeout(done, 1000));
	}
}

/**
 * Waits until the page can be seen.
 * @param {AbortSignal} signal
 */
async function visible(signal) {
	while (document.hidden && !signal.aborted) {
		await new Promise((done) => document.addEventListener("visibilitychange", done, { once: true, signal }));
	}
}

/**
 * Returns a function that does some work, but never twice at once: all calls while it runs have it done
 * once more afterwards. So an old answer cannot replace a newer one. A call ends with work that began after it.
 * @template T
 * @param {() => Promise<T>} work
 */
export function inTurn(work) {
	/** @type {Promise<unknown>} */
	let last = Promise.resolve();
	/** @type {Promise<T> | null} */
	let next = null;
	return () => {
		next ??= last.then(() => { next = null; return work(); });
		last = next.catch(() => {});
		return next;
	};
}

/**
 * Returns a function that shows something, unless it is the same as the last time. So what users have typed
 * and chosen there stays while nothing changes.
 * @template T, R
 * @param {(now: T) => R} show
 * @returns {(now: T) => R | undefined}
 */
export function changing(show) {
	let before = "";
	return (now) => {
		const text = JSON.stringify(now);
		if (text === before) return undefined;
		before = text;
		return show(now);
	};
}

/**
 * Returns a function that has something done soon, once for all calls within a time.
 * @param {number} ms
 * @param {AbortSignal} signal
 * @param {() => unknown} work
 */
export function soon(ms, signal, work) {
	let due = false;
	return () => {
		if (due) return;
		due = true;
		setTimeout(() => { due = false; if (!signal.aborted) work(); }, ms);
	};
}

/**
 * Calls a function every few seconds while the page can be seen.
 * @param {number} ms
 * @param {AbortSignal} signal
 * @param {() => Promise<unknown>} work
 */
export async function every(ms, signal, work) {
	for (;;) {
		await new Promise((done) => setTimeout(done, ms));
		await visible(signal);
		if (signal.aborted) return;
		await work().catch(() => {}); // the next try may succeed; requests report a lost connection
	}
}
