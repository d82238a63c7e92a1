// Calls of methods: the form, the answer, and calls in the background.

import { Failure, at, environment, every, get, has, inTurn, post, send } from "./api.js";
import { badge, button, command, confirmed, field, h, problem, put, renew, say, section, table, whole } from "./dom.js";
import { objectLink, reason } from "./logs.js";
import { unlessQuiet } from "./quiet.js";
import { full } from "./rows.js";
import { bytesOf, count, jsonOf, oaas, pretty, quoted, size, textOf, took, when } from "./text.js";

/**
 * @typedef {{name: string, function: string, stateless: boolean, readonly: boolean, access: string, timeout?: string, device?: boolean}} Method
 * @typedef {{cls: string, id: string, method: string, object: string, payload: string, time: number, environment?: string}} Started
 * The text is the beginning of the result.
 * @typedef {{cls: string, id: string, object?: string | null, method: string, status: string, running?: boolean, created: string, due?: string, where?: string,
 *   text?: string, error?: {code: string, message: string}}} Pending
 */

/**
 * `where` returns the condition that selects objects, which can all be called; `signal` ends with the page.
 * @typedef {{signal: AbortSignal, object?: string, called?: () => void, where?: () => string}} Options
 */

/**
 * Returns the parameters that the package file names for the methods of a class.
 * @param {string} cls
 * @returns {Promise<Record<string, string[]>>}
 */
export async function parametersOf(cls) {
	if (!has("GET /api/v1/packages/{name}")) return {};
	const [pkg, ...key] = cls.split(".");
	try {
		const found = await get(at`/api/v1/packages/${pkg}`);
		/** @type {{key: string, function_bindings: {name: string, parameters: string[]}[]}[]} */
		const classes = found.classes;
		const bindings = classes.find((c) => c.key === key.join("."))?.function_bindings ?? [];
		const parameters = Object.fromEntries(bindings.map((b) => [b.name, b.parameters]));
		named.set(cls, parameters);
		return parameters;
	} catch {
		return named.get(cls) ?? {}; // the class may have been deployed without a package, or the platform is away
	}
}

/** Parameters by class, as they were last. @type {Map<string, Record<string, string[]>>} */
const named = new Map();

let last = ""; // class and name of the method that the user has chosen, for when the form is made again

/**
 * A form that calls the public methods among these. Without an object, it asks for the id.
 * @param {string} cls
 * @param {Method[]} methods
 * @param {Record<string, string[]>} parameters
 * @param {Options} o
 */
export function callForm(cls, methods, parameters, o) {
	const open = methods.filter((m) => m.access === "PUBLIC");
	if (open.length === 0) return h("p", { class: "calm" }, methods.length === 0 ? "It has no methods." : "Only other methods may call its methods.");
	const choice = h("div", { class: "choice", role: "group", "aria-label": "Method" });
	const form = h("div");
	/** @param {Method} m */
	function choose(m) {
		last = `${cls} ${m.name}`;
		choice.querySelectorAll("button").forEach((b) => b.setAttribute("aria-pressed", String(b.textContent === m.name)));
		const answer = h("div", { class: "answer", "aria-live": "polite" }); // a late one belongs to the method before
		const fields = Object.hasOwn(parameters, m.name) ? parameters[m.name] : []; // a method can be called "constructor"
		put(form, methodForm(cls, m, fields, answer, o), answer);
	}
	put(choice, open.map((m) => h("button", { type: "button", "aria-pressed": false, click: () => choose(m) }, m.name)));
	choose(open.find((m) => last === `${cls} ${m.name}`) ?? open[0]);
	return h("div", { class: "call" }, choice, form);
}

/**
 * @param {string} cls
 * @param {Method} m
 * @param {string[]} parameters
 * @param {HTMLElement} answer
 * @param {Options} o
 */
function methodForm(cls, m, parameters, answer, o) {
	const id = h("input", { required: true, autocomplete: "off", spellcheck: "false", autocapitalize: "off", placeholder: "a1", input: change });
	const fields = parameters.map((name) => ({ name, input: h("input", { autocomplete: "off", spellcheck: "false", input: change }) }));
	const key = `call ${cls} ${m.name}`;
	const text = h("textarea", { rows: 3, spellcheck: "false", placeholder: '{"name": "value"}', input: change });
	text.value = keptText("sessionStorage", key) ?? "";
	const same = h("div");
	let turns = 0, answered = 0; // numbers of the last call, and of the last one whose answer is shown
	const object = () => (m.stateless ? "" : o.object ?? id.value.trim());

	/** Returns the JSON to send: of the fields, whose texts need no quotes, or of the text. */
	function payload() {
		if (fields.length === 0) return text.value.trim();
		const given = fields.filter((f) => f.input.value !== "").map((f) => `${JSON.stringify(f.name)}:${jsonOf(f.input.value)}`);
		return given.length ? `{${given.join()}}` : "";
	}

	function change() {
		const data = payload();
		keep("sessionStorage", key, text.value);
		put(same, command(oaas("invoke", [cls, ...m.stateless ? [] : [object() || "ID"], m.name], data && `--data ${quoted(data)}`)));
	}

	/** Returns the payload, or null after it has said why it is none. */
	function checked() {
		const data = payload();
		if (!data) return data;
		try {
			JSON.parse(data);
		} catch (error) {
			text.focus();
			put(answer, problem(new Error(`The payload is not JSON: ${/** @type {Error} */ (error).message}`)));
			return null;
		}
		return data;
	}

	async function callAll() {
		const data = checked(), where = o.where?.() || "true";
		if (data === null) return;
		const { groups } = await get(at`/api/class/${cls}/_/objects?count=true&where=${where}`, o.signal);
		if (!await confirmed({
			title: `Call ${m.name} of ${count(groups[0]?.count ?? 0, "object")}?`, verb: "Call them", word: m.readonly ? undefined : m.name, // what they change cannot be undone
			text: where === "true" ? "These are all objects of the class. A filter of the table selects some." : `These are the objects that match ${where}`,
			also: command(oaas("invoke", [cls, m.name], `--where ${quoted(where)}`, data && `--data ${quoted(data)}`)),
		})) return;
		await send("POST", at`/api/class/${cls}/_/invokes/${m.name}?where=${where}`, { body: data || undefined, headers: data ? { "Content-Type": "application/json" } : {} });
		o.called?.();
	}

	/** @param {boolean} later */
	async function call(later) {
		const data = checked();
		if (data === null) return;
		const begun = performance.now(), turn = ++turns;
		/** Shows the answer, unless there is that of a later call. @param {...import("./dom.js").Child} parts */
		const tell = (...parts) => {
			if (turn < answered) return;
			answered = turn;
			put(answer, ...parts);
		};
		const slow = setTimeout(() => tell(h("p", null, badge("running", "busy"), " The answer appears here.")), 500);
		try {
			const path = m.stateless ? at`/api/class/${cls}/_/invokes/${m.name}` : at`/api/class/${cls}/_/objects/${object()}/invokes/${m.name}`;
			const got = await send("POST", path, {
				body: data || undefined, headers: { ...data && { "Content-Type": "application/json" }, ...later && { Prefer: "respond-async" } },
			});
			if (later) {
				const started = await got.json();
				remember({ cls, id: started.invocation_id, method: m.name, object: object(), payload: data, time: Date.now() });
				tell(h("p", null, badge("started", "busy"), ...o.object === undefined ? [" The result appears at ", h("a", { href: "#/activity" }, "Calls and events"), "."] : [" The result appears below."]),
					command(oaas("result", [cls, started.invocation_id], "--watch")));
			} else {
				const bytes = new Uint8Array(await got.arrayBuffer());
				tell(h("p", null, badge(String(got.status), "good"), ` ${took(performance.now() - begun)}`), shown(bytes));
			}
			o.called?.();
		} catch (error) {
			tell(problem(error));
		} finally {
			clearTimeout(slow);
		}
	}

	change();
	return h("form", { submit: (/** @type {Event} */ e) => { e.preventDefault(); void call(false); } },
		m.stateless || o.object !== undefined ? null : field("Object", id),
		fields.length ? fields.map((f) => field(f.name, f.input)) : field("Payload (JSON, may be empty)", text),
		h("div", { class: "buttons" }, h("button", { class: "main" }, `Call ${m.name}`), button("Call in the background", () => call(true)),
			o.where && !m.stateless && button("Call all that match…", callAll)), same);
}

/**
 * Shows the payload of an answer.
 * @param {Uint8Array} bytes
 */
function shown(bytes) {
	if (bytes.length === 0) return h("p", { class: "calm" }, "The answer is empty.");
	const text = bytes.length < 200_000 ? textOf(bytes) : null;
	return text === null ? h("p", null, `${size(bytes.length)} that are not shown`) : h("pre", { tabindex: 0, "aria-label": "Answer" }, pretty(text));
}

// The platform lists calls that have not ended, and has the results of others by their ids. So the pages
// remember the calls that they have seen; those that this browser has started also later, to call again.
const kept = "oaas calls";
const results = 20; // calls that have ended, and are shown

/** Calls of all clients that were seen, the newest last. @type {Map<string, Pending>} */
const seen = new Map();

/**
 * Remembers a call in the background, for its result.
 * @param {Pending} call
 */
export function saw(call) {
	if (seen.has(call.id)) return;
	seen.set(call.id, call);
	if (seen.size > 1000) seen.delete([...seen.keys()][0]);
}

/** Reports whether a call was not made for all objects that match a condition. @param {string} id */
export const single = (id) => !/^\d+\.\d+\./.test(id);

/** What has become of calls that have ended, by id. @type {Map<string, Pending>} */
const ended = new Map();

/** @type {Record<string, "good" | "bad" | "busy">} */
const moods = { succeeded: "good", failed: "bad", pending: "busy" };

/** The calls that this browser has started, the newest first. @returns {Started[]} */
function started() {
	try {
		return [...JSON.parse(keptText("localStorage", kept) ?? "[]")];
	} catch {
		return []; // it is from another program, which has had this address
	}
}

/** @param {Started} call */
const remember = (call) => keep("localStorage", kept, JSON.stringify([{ ...call, environment }, ...started()].slice(0, results)));

/**
 * Returns a text that was kept in the browser, unless it keeps nothing.
 * @param {"localStorage" | "sessionStorage"} storage
 * @param {string} key
 */
function keptText(storage, key) {
	try {
		return window[storage].getItem(key);
	} catch {
		return null;
	}
}

/**
 * Keeps a text in the browser, unless it is too long for that.
 * @param {"localStorage" | "sessionStorage"} storage
 * @param {string} key
 * @param {string} text
 */
function keep(storage, key, text) {
	try {
		window[storage].setItem(key, text);
	} catch { /* the page works without it */ }
}

/**
 * A place with the calls in the background of an object, or of some classes: those that have not ended, and
 * the results of the last ones.
 * @param {() => string[] | Promise<string[]>} classes
 * @param {number} ms time between two looks
 * @param {AbortSignal} signal
 * @param {string} [object]
 */
export function background(classes, ms, signal, object) {
	const element = h("div");
	const ask = unlessQuiet((cls) => pendingOf(cls, object), (found) => found.queue.length === 0);
	/** @type {() => Promise<void>} */
	const look = inTurn(async () => {
		const names = await classes();
		/** @type {{queue: Pending[], more: boolean}} */
		const none = { queue: [], more: false }; // such as without the right to see the class
		const lists = await Promise.all(names.map((cls) => ask(cls).catch((error) => { if (object !== undefined) throw error; return none; })));
		const begins = (/** @type {Pending} */ c) => Date.parse(c.due ?? c.created);
		const queue = lists.flatMap((l) => l.queue).sort((a, b) => begins(a) - begins(b)), waiting = queue.slice(0, most);
		const mine = new Map(started().filter((c) => (c.environment ?? "") === environment).map((c) => [c.id, c])), waits = new Set(queue.map((c) => c.id));
		for (const c of mine.values()) saw({ ...c, status: "pending", created: new Date(c.time).toISOString() });
		waiting.forEach(saw);
		const over = [...seen.values()].filter((c) => !waits.has(c.id) && names.includes(c.cls) && (object === undefined ? single(c.id) : c.object === object))
			.sort((a, b) => Date.parse(b.created) - Date.parse(a.created)).slice(0, results);
		const ends = (await Promise.all(over.map(resultOf))).filter((c) => c !== null);
		if (signal.aborted) return;
		const calls = [...waiting, ...ends], rows = calls.map((now) => row(now, mine.get(now.id), look, object !== undefined));
		if (rows.length === 0 && object !== undefined) return put(element);
		renew(element, section(["Calls in the background", oaas("object calls", object === undefined ? [calls[0]?.cls ?? names[0] ?? "CLASS"] : [names[0], object])],
			rows.length === 0 ? h("p", { class: "calm" }, "No call runs or waits. Calls appear here while they do, and then their results.")
				: table("Calls in the background", ["State", "Call", "Started", "Result", ""], rows),
			(queue.length > most || lists.some((l) => l.more)) && h("p", { class: "calm" }, `More calls than these ${waiting.length} wait.`)));
	});
	void look().catch((error) => { if (!signal.aborted) put(element, problem(error)); });
	void every(ms, signal, look);
	return { element, look };
}

/**
 * Returns what has become of a call, with the beginning of its result, or null if the platform no longer knows it.
 * @param {Pending} call
 * @returns {Promise<Pending | null>}
 */
async function resultOf(call) {
	const known = ended.get(call.id);
	if (known) return known;
	try {
		/** @type {Pending & {result?: {payload: string}}} */
		const { result, ...now } = await get(resultPath(call.cls, call.id));
		// 4 letters of base64 are 3 bytes
		const text = result && (textOf(bytesOf(result.payload.slice(0, 4000)), result.payload.length > 4000) ?? "bytes");
		const found = { ...now, cls: call.cls, text: text && result.payload.length > 4000 ? `${text}…` : text };
		if (found.status !== "pending") ended.set(call.id, found);
		if (ended.size > 1000) ended.delete([...ended.keys()][0]);
		return found;
	} catch (error) {
		if (!(error instanceof Failure)) throw error;
		if (error.code !== "NO_INVOCATION" && error.code !== "NO_CLASS") return { ...call, status: "unknown", error };
		seen.delete(call.id);
		return null;
	}
}

/** @param {string} cls @param {string} id */
const resultPath = (cls, id) => at`/api/class/${cls}/_/results/${id}`;

/**
 * A button that cancels a call in the background, after a question.
 * @param {string} cls
 * @param {{id: string, method: string}} call
 * @param {() => string} what says what will be lost
 * @param {() => unknown} [changed]
 */
export const cancelButton = (cls, { id, method }, what, changed) => button("Cancel…", async () => {
	const word = single(id) ? undefined : method; // many calls
	if (!await confirmed({ title: `Cancel ${method}?`, text: `${what()} This cannot be undone.`, verb: "Cancel it", back: "Go back", word })) return;
	await post("DELETE", resultPath(cls, id));
	say(`${method} was cancelled`);
	await changed?.();
}, { "aria-label": `Cancel ${method} ${id}` });

const most = 100; // waiting calls that are shown

/**
 * Returns the calls that run or wait on an object, or on all of a class.
 * @param {string} cls
 * @param {string} [object]
 * @returns {Promise<{queue: Pending[], more: boolean}>}
 */
async function pendingOf(cls, object) {
	if (!has(object === undefined ? "GET /api/class/{cls}/{pid}/calls" : "GET /api/class/{cls}/{pid}/objects/{oid}/calls")) return { queue: [], more: false };
	const path = object === undefined ? at`/api/class/${cls}/_/calls` : at`/api/class/${cls}/_/objects/${object}/calls`;
	const { rows, next } = await full(most, async (cursor, limit) => {
		/** @type {{calls: Pending[], next_cursor?: string}} */
		const got = await get(path + at`?limit=${limit}&cursor=${cursor}`);
		// Those of all objects that match a condition have a list of their own.
		const listed = object === undefined ? got.calls.filter((c) => !c.where && single(c.id)) : got.calls;
		return { rows: listed.map((c) => ({ ...c, cls })), next: got.next_cursor };
	})("");
	return { queue: rows, more: next !== undefined };
}

/**
 * Makes a call of this browser once more, in the background.
 * @param {Started} from
 */
function repeat({ cls, object, method, payload }) {
	return send("POST", object ? at`/api/class/${cls}/_/objects/${object}/invokes/${method}` : at`/api/class/${cls}/_/invokes/${method}`, {
		body: payload || undefined, headers: { Prefer: "respond-async", ...payload && { "Content-Type": "application/json" } },
	});
}

/**
 * The row of a call. `from` is what this browser knows of it, if it has started the call.
 * @param {Pending} now
 * @param {Started | undefined} from
 * @param {() => unknown} changed
 * @param {boolean} own whether the page is that of the object
 */
function row(now, from, changed, own) {
	const { cls, object } = now, pending = now.status === "pending";
	const state = !pending ? now.status : now.running ? "running" : now.due && Date.parse(now.due) > Date.now() ? `delayed until ${when(now.due)}` : "waiting";
	const cancel = pending && cancelButton(cls, now, () => "The call will not change anything, also if it runs.", changed);
	// The platform keeps the input of calls that have failed, and this browser that of its own.
	const failed = now.status === "failed" && has("POST /api/class/{cls}/{pid}/results/{id}");
	const retry = (from || failed) && !pending && button("Call again", async () => {
		const answer = await (from ? repeat(from) : send("POST", resultPath(cls, now.id)));
		const id = (await answer.json()).invocation_id, time = Date.now();
		if (from) remember({ ...from, id, time });
		saw({ cls, id, object, method: now.method, status: "pending", created: new Date(time).toISOString() });
		await changed();
	}, { "aria-label": `Call again ${now.method} ${now.id}` });
	const result = now.error ? reason(now.error.message) : now.text ?? "";
	// The state comes first: in small windows, the button covers the columns at the other end.
	return [badge(state, moods[now.status] ?? "calm"), own ? now.method : object ? objectLink(cls, object, now.method) : `${cls} ${now.method}`,
		when(from?.time ?? now.created),
		h("span", { class: "wrap" }, result.length > 100 ? whole(result, "", `${result.slice(0, 100)}…`) : result), cancel || retry];
}
