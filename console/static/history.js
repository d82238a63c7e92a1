// What an object was, where its class has a history: every change with its cause, the way back, and
// numbers over time.

import { Failure, at, get, inTurn, send, soon } from "./api.js";
import { badge, button, command, confirmed, h, problem, put, say, section, table } from "./dom.js";
import { shown } from "./objects.js";
import { longTable } from "./rows.js";
import { bytesOf, count, number, numberIn, oaas, size, span, textOf, when } from "./text.js";

/**
 * @typedef {{time: string, version: number, created?: boolean, deleted?: boolean, changes: {key: string, action: string, value?: string, size?: number}[],
 *   method?: string, caller?: string, client?: string, reverts?: string}} Commit
 * The beginning of a value in base64, and its whole size; null if there was none.
 * @typedef {{data: string, size: number} | null} Value
 * A line is the change of one entry. `before` is undefined as long as it is not known.
 * @typedef {{commit: Commit, first: boolean, key: string, before?: Value, after: Value}} Line
 * @typedef {import("./objects.js").Entry} Entry
 */

const cut = 200; // bytes of a value that are shown
const most = 1000; // changes that are kept while the user looks at the newest ones

/** @param {Value} value */
const text = (value) => (value && textOf(bytesOf(value.data), value.size > cut)) || h("span", { class: "calm" }, !value ? "–" : value.size ? size(value.size) : '""');

/** Reports whether a write has set the value that was there. @param {Line} l */
const isSame = ({ before, after }) => Boolean(before && after && after.size <= cut && before.data === after.data);

/**
 * The changes of an object, the newest first.
 * @param {string} cls
 * @param {string} id
 * @param {boolean} writes whether the user may change the object
 * @param {AbortSignal} signal
 */
export function journal(cls, id, writes, signal) {
	const path = at`/api/class/${cls}/_/objects/${id}`, notice = h("div");
	/** @type {Commit[]} */
	let commits = [];
	/** @type {Line[]} */
	let lines = [];
	/** Cursor of the older changes. @type {string | undefined} */
	let older;
	let busy = false, again = false, stuck = false; // older changes cannot be read
	/** Values from before the first known change of an entry. @type {Map<string, Value | undefined>} */
	const first = new Map();

	/** @type {import("./rows.js").Column<Line>[]} */
	const columns = [
		{ name: "Time", width: 116, small: 84, cell: ({ commit: c }) => h("time", { datetime: c.time, title: c.time }, when(c.time)) },
		{ name: "Version", width: 76, late: 1, cell: ({ commit: c }) => c.version },
		{ name: "Entry", width: 130, small: 92, cell: (l) => l.key || (l.commit.deleted ? badge("deleted", "busy") : "") },
		{ name: "Before", small: 82, cell: (l) => (l.before === undefined ? firstOf(l) : text(l.before)) },
		{ name: "After", small: 84, cell: (l) => (isSame(l) ? h("span", { class: "calm" }, "the same") : text(l.after)) },
		{ name: "Cause", width: 150, cell: ({ commit: c }) => (c.reverts ? `state of ${when(c.reverts)}` : c.method ? `method ${c.method}` : c.caller === "expiry" ? "expired" : c.deleted ? "deleted" : "written") },
		{ name: "Caller", width: 110, cell: ({ commit: c }) => (c.caller === "external" ? c.client ?? "client" : h("span", { title: c.caller }, c.caller === "expiry" ? "–" : c.caller)) },
		{
			name: "Bring back", width: 120, cell: ({ commit: c, first }) => (!writes || !first || c.deleted || c === commits[0] ? ""
				: button("Bring back…", () => bringBack(c.version), { class: "quiet", "aria-label": `Bring back version ${c.version}` })),
		},
	];
	const list = longTable(`Changes of ${id}`, columns, {
		count: () => lines.length + (older ? 1 : 0), item: (i) => lines[i], key: (l) => `${l.commit.version} ${l.key}`, seen: (_, to) => { if (older && !stuck && to > lines.length - 20) void load(older); },
	});

	/** Loads the newest changes, or older ones. @param {string} [cursor] */
	async function load(cursor) {
		if (busy) return void (again ||= !cursor);
		busy = true;
		stuck = false;
		let come = 0;
		try {
			/** @type {{history: Commit[], next_cursor?: string}} */
			const got = await get(`${path}/history?limit=200&values=${cut}` + (cursor ? at`&cursor=${cursor}` : ""), signal);
			const known = got.history.findIndex((c) => c.time === commits[0]?.time);
			if (cursor) [commits, older] = [commits.concat(got.history), got.next_cursor];
			else if (known >= 0 && (commits.length < most || list.element.scrollTop > 0)) {
				commits = got.history.slice(0, known).concat(commits);
				come = linesOf(commits).length - lines.length;
			} else [commits, older] = [got.history, got.next_cursor];
			lines = linesOf(commits);
			put(notice, lines.length === 0 && h("p", { class: "calm" }, "It has not changed since its class keeps a history."));
		} catch (error) {
			stuck = Boolean(cursor);
			const never = error instanceof Failure && error.code === "NO_OBJECT";
			if (!signal.aborted) put(notice, never ? h("p", { class: "calm" }, "It has never existed, as far as its history goes back.") : problem(error));
		} finally {
			busy = false;
		}
		if (again) {
			again = false;
			void load();
		}
		list.element.hidden = lines.length === 0;
		list.drawAfter(come);
	}

	/** Returns what was there before the oldest known change of an entry, which the platform knows too. @param {Line} l */
	function firstOf(l) {
		const name = `${l.commit.version} ${l.key}`, value = first.get(name);
		if (value !== undefined) return text(value);
		if (older || first.has(name)) return "…";
		first.set(name, undefined);
		get(`${path}/entries` + at`?as_of=v${l.commit.version - 1}&prefix=${l.key}&limit=1&values=${cut}`, signal).then((/** @type {{entries: Entry[]}} */ { entries: [e] }) => {
			first.set(name, e?.key === l.key ? e : null);
			lines = linesOf(commits);
			list.draw();
		}, () => {}); // the history begins later
		return "…";
	}

	/**
	 * Writes the object as it was in a version, after a question that says what that changes.
	 * @param {number} version
	 * @param {boolean} [again] whether somebody else has written during the last question
	 * @returns {Promise<void>}
	 */
	async function bringBack(version, again) {
		const [now, then] = await Promise.all([stateOf(path, "", signal), stateOf(path, `&as_of=v${version}`, signal)]);
		const changes = [...new Set([...now.entries.keys(), ...then.entries.keys()])].sort().map((key) => ({ key, now: now.entries.get(key), then: then.entries.get(key) }))
			.filter((c) => c.now?.version !== c.then?.version && (c.now?.data !== c.then?.data || c.now?.size !== c.then?.size || (c.now?.size ?? 0) > cut));
		if (changes.length === 0) return say(`${id} is as it was in version ${version}`);
		const few = table("What changes", ["Entry", "Now", "Then"], changes.slice(0, 20).map((c) => [c.key, c.now ? shown(c.now) : "–", c.then ? shown(c.then) : "–"]));
		if (!await confirmed({
			title: `Bring back version ${version} of ${id}?`, verb: "Bring it back",
			text: `${again ? `Somebody else has changed ${id} meanwhile, so nothing was written. ` : ""}${count(changes.length, "entry")} will change${changes.length > 20 ? "; these are the first 20" : ""}. The present state stays in the journal.`,
			also: h("div", null, few, command(oaas("object revert", [cls, id], `--as-of v${version}`))),
		})) return;
		/**
		 * Returns the version that it has written, or 0 if somebody else was first.
		 * @param {number} to
		 * @param {number} from what it has to be now, or 0 for no object
		 */
		const revert = async (to, from) => {
			const answer = await send("POST", `${path}/revert?as_of=v${to}`, { headers: from ? { "If-Match": `"${from}"` } : { "If-None-Match": "*" } })
				.catch((error) => { if (error.code !== "VERSION_MISMATCH" && error.status !== 412) throw error; });
			await load();
			return answer ? (await answer.json()).version : 0;
		};
		const written = await revert(version, now.version);
		if (!written) return bringBack(version, true);
		say(`${id} is as it was in version ${version}`, now.version ? { undo: async () => { if (!await revert(now.version, written)) await bringBack(now.version, true); } } : {});
	}

	void load();
	return { element: h("div", null, notice, list.element), refresh: () => void load() };
}

/**
 * Returns a line for each change of an entry. The value before it is that after the next older one.
 * @param {Commit[]} commits
 */
function linesOf(commits) {
	/** @type {Line[]} */
	const lines = [];
	/** Lines that lack the value before, by entry. @type {Map<string, Line>} */
	const waiting = new Map();
	for (const commit of commits) {
		for (const { key, action, value, size: bytes } of commit.changes) {
			/** @type {Line} */
			const line = { commit, first: lines.at(-1)?.commit !== commit, key, after: value === undefined ? null : { data: value, size: bytes ?? 0 } };
			const newer = waiting.get(key);
			if (newer) newer.before = line.after;
			if (action === "create") line.before = null;
			waiting.set(key, line);
			lines.push(line);
		}
		if (commit.changes.length === 0) lines.push({ commit, first: true, key: "", before: null, after: null });
	}
	return lines;
}

/**
 * Returns the state of an object, with the beginning of its values; version 0 if it does not exist.
 * @param {string} path
 * @param {string} moment
 * @param {AbortSignal} signal
 */
async function stateOf(path, moment, signal) {
	/** @type {Map<string, Entry>} */
	const entries = new Map();
	let version = 0, cursor = "";
	do {
		try {
			const got = await get(`${path}/entries?limit=1000&values=${cut}${moment}` + at`&cursor=${cursor}`, signal);
			got.entries.forEach((/** @type {Entry} */ e) => entries.set(e.key, e));
			version = got.version;
			cursor = got.next_cursor ?? "";
		} catch (error) {
			if (!(error instanceof Failure) || error.code !== "NO_OBJECT") throw error;
			return { version: 0, entries: new Map() }; // it may be deleted meanwhile
		}
	} while (cursor);
	return { version, entries };
}

/** Spans of time with their length in seconds. */
const spans = /** @type {[string, number][]} */ ([["1 hour", 3600], ["1 day", 86400], ["7 days", 604800], ["30 days", 2592000]]);

/**
 * A picture of a number over time.
 * @param {string} cls
 * @param {string} id
 * @param {string} kept how long the history is
 * @param {AbortSignal} signal
 */
export function chart(cls, id, kept, signal) {
	const picture = h("div"), same = h("div");
	let key = "", seconds = spans[0][1];
	const hours = Number(/^(\d+)h/.exec(span(kept))?.[1] ?? 0);
	const choice = h("div", { class: "choice", role: "group", "aria-label": "Time" }, spans.filter((_, i) => i === 0 || spans[i - 1][1] < hours * 3600)
		.map(([name, s]) => h("button", { type: "button", "aria-pressed": String(s === seconds), click: (/** @type {Event} */ e) => {
			seconds = s;
			choice.querySelectorAll("button").forEach((b) => b.setAttribute("aria-pressed", String(b === e.target)));
			choose();
		} }, name)));
	const element = section(["Over time", choice], picture, same);
	element.hidden = true; // until there is a number

	const read = async () => {
		const chosen = `${key} ${seconds}`;
		let since = seconds, interval = seconds / 120;
		/** @returns {Promise<{series: Point[], others: number}>} */
		const values = () => get(at`/api/class/${cls}/_/objects/${id}/entries/${key}/series?since=${since}s&interval=${interval}s`, signal);
		try {
			let { series, others } = await values();
			const times = series.map((p) => Date.parse(p.time) / 1000);
			// How many intervals there are since the first one. The clock of the browser may be wrong.
			const steps = Math.max(Math.ceil((Date.now() / 1000 - times[0]) / interval), (times[times.length - 1] - times[0]) / interval + 1);
			if (steps < 12) { // the number is young, and has a picture with finer steps
				since = steps * interval;
				interval = Math.ceil(since / 120);
				({ series, others } = await values());
			}
			const entry = await get(at`/api/class/${cls}/_/objects/${id}/entries/${key}`, signal).catch(() => null); // it may be deleted
			const now = entry ? numberIn(textOf(bytesOf(entry.data))) : NaN;
			if (chosen !== `${key} ${seconds}`) return; // the user wants to see another one
			put(same, command(oaas("object history", [cls, id, key], `--since ${since % 3600 ? `${since}s` : `${since / 3600}h`}`, `--series ${interval}s`)));
			put(picture, series.length === 0 ? h("p", { class: "calm" }, "It was no number in this time.") : plot(key, series, interval * 1000, now),
				others > 0 && h("p", { class: "calm" }, `${count(others, "value")} that are no numbers are left out.`));
		} catch (error) {
			if (!signal.aborted && chosen === `${key} ${seconds}`) put(picture, problem(error));
		}
	};
	let draw = inTurn(read);
	/** Draws what the user has chosen, without waiting for what was chosen before. */
	const choose = () => {
		draw = inTurn(read);
		void draw();
	};
	return {
		element, refresh: soon(1000, signal, () => { if (key) void draw(); }),
		/** Shows an entry: the first one, and those that the user chooses. @param {string} next @param {boolean} byUser */
		show(next, byUser) {
			if (!byUser && key) return;
			key = next;
			element.hidden = false;
			choose();
			if (byUser) element.scrollIntoView({ block: "nearest" });
		},
	};
}

/** @typedef {{time: string, min: number, mean: number, max: number}} Point */

/**
 * Draws the mean as a line within the range from the minimum to the maximum.
 * @param {string} key
 * @param {Point[]} points
 * @param {number} interval in milliseconds; the line has a gap where intervals are missing
 * @param {number} now the present value, at which the line ends; NaN if there is none
 */
function plot(key, points, interval, now) {
	const last = Number.isNaN(now) ? points[points.length - 1].mean : now;
	const low = Math.min(last, ...points.map((p) => p.min)), high = Math.max(last, ...points.map((p) => p.max));
	const times = points.map((p) => Date.parse(p.time)), from = times[0], begun = times[times.length - 1];
	const to = Math.min(begun + interval, Math.max(Date.now(), begun + 1)); // the last interval has not ended
	const x = (/** @type {number} */ t) => ((t - from) * 1000 / (to - from)).toFixed(1), y = (/** @type {number} */ v) => (high === low ? 50 : 96 - (v - low) * 92 / (high - low)).toFixed(1);
	let line = "", range = "";
	points.forEach((p, i) => {
		const end = x(Math.min(times[i] + interval, to)), joined = i > 0 && times[i] - times[i - 1] < interval * 1.5;
		line += `${joined ? "L" : "M"}${x(times[i])} ${y(p.mean)}H${end}`;
		range += `M${x(times[i])} ${y(p.max)}H${end}V${y(p.min)}H${x(times[i])}Z`;
	});
	line += `V${y(last)}`;
	const svg = "http://www.w3.org/2000/svg", image = document.createElementNS(svg, "svg");
	image.setAttribute("viewBox", "0 0 1000 100");
	image.setAttribute("preserveAspectRatio", "none");
	image.setAttribute("role", "img");
	image.setAttribute("aria-label", `${key} between ${low} and ${high}, last ${last}`);
	for (const [name, d] of [["range", range], ["mean", line]]) {
		const path = document.createElementNS(svg, "path");
		path.setAttribute("class", name);
		path.setAttribute("d", d);
		image.append(path);
	}
	return h("figure", { class: "plot" }, h("figcaption", null, Number.isNaN(now) ? key : `${key}: ${now}`),
		h("div", { "aria-hidden": "true", class: high === low ? "flat" : "" }, h("span", null, number(high)), high === low ? null : h("span", null, number(low))), image,
		h("div", { class: "times" }, h("span", null, when(from)), h("span", null, when(to))));
}
