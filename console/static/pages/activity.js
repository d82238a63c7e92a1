// Calls and events: what happens on the platform, live; calls in the background; dead letters.

import { allowed, at, changing, every, follow, followsAll, get, has, inTurn, keepFilter, may } from "../api.js";
import { badge, command, empty, field, h, head, problem, put, renew, section, whole } from "../dom.js";
import { bulkCalls } from "../bulk.js";
import { background, saw, single } from "../call.js";
import { deadLetters, lettersOf } from "../letters.js";
import { continues, firstLine, lineOf, objectLink, reason } from "../logs.js";
import { following, happened } from "../quiet.js";
import { small, tailTable } from "../rows.js";
import { count, missing, oaas, took, when } from "../text.js";

/**
 * @typedef {{seq: number, time: string, kind: string, class?: string, object?: string, method?: string, function?: string,
 *   package?: string, status?: number, ms?: number, message?: string, hint?: string, missed?: number, trace?: string, call?: string}} Activity
 */

/** @param {Activity} a */
const failed = (a) => a.kind === "error" || (a.status ?? 0) >= 400;

/**
 * Names what an activity is about, with a link to it.
 * @param {Activity} a
 */
function subject(a) {
	if (a.class && a.object) return objectLink(a.class, a.object, a.method);
	if (a.class) return [h("a", { href: at`#/classes/${a.class}` }, a.class), a.method ? ` ${a.method}` : ""];
	const { of } = lineOf(a.kind === "log" ? a.message ?? "" : "");
	if (of) return of;
	if (a.function) return h("a", { href: at`#/functions/${a.function}` }, a.function);
	return a.package ? h("a", { href: at`#/packages/${a.package}` }, a.package) : "";
}

/** Shortens a mistake in a file, which begins with its place, to the name of the file. @param {string} text */
const withoutFolder = (text) => text.replace(/^\/\S*\/(?=[^/\s]+:\d+:\d+: )/, "");

/**
 * What has happened: of a failure the reason, of a stack the first line, and all of it after a click.
 * @param {Activity} a
 */
function message(a) {
	const all = [a.message, a.hint].filter(Boolean).join(" – "), text = a.message ?? "";
	// A small window has no place for the type of an event: what tells rows apart is of which object it is.
	const event = small.matches && !failed(a) && /^oaas\.\S+ of [^\s/]+[/ ](.*)/.exec(text)?.[1].trim();
	return whole(missing(a.missed) + all, "", missing(a.missed) + (event || firstLine(a.kind === "log" ? lineOf(text).text : a.kind === "error" ? withoutFolder(all) : failed(a) ? reason(text) : all)));
}

/**
 * The live tail of the platform, as `oaas events` and the terminal of `oaas dev` show it.
 * @param {AbortSignal} signal
 * @param {(trace: string, click: MouseEvent) => void} [traced] is called for a click on the link to a trace
 */
export function activities(signal, traced) {
	const list = tailTable("What happens on the platform", /** @type {import("../rows.js").Column<Activity>[]} */ ([
		{ name: "Time", width: 96, late: 1, cell: (a) => h("time", { datetime: a.time, title: a.time }, when(a.time)) },
		{ name: "What", width: 124, small: 116, cell: (a) => badge(failed(a) && a.status ? `${a.kind} ${a.status}` : a.kind, failed(a) ? "bad" : a.kind === "trigger" ? "busy" : "calm") },
		{ name: "Of", width: 270, small: 104, cell: subject },
		{ name: "Message", small: 138, cell: message },
		{ name: "Took", width: 84, late: 1, cell: (a) => (a.ms ? took(a.ms) : "") },
		{
			name: "Trace", width: 84, late: 1, cell: ({ trace }) => (trace
				? h("a", { href: at`#/activity?text=${trace}`, title: "Show the call with the calls and triggers that it has caused", click: (e) => traced?.(trace, e) }, trace.slice(0, 6)) : ""),
		},
	]), "Nothing has happened here yet.", (a, b) => (a.kind === "log" && b.kind === "log" && a.function === b.function && !b.missed && continues(a.message ?? "", b.message ?? "")
		? { ...a, message: `${a.message}\n${b.message}` } : null));
	signal.addEventListener("abort", () => following(false));
	void follow("/api/v1/activity?follow=true", { signal, again: list.clear, state: (live, why) => { following(live); list.loaded(live, why); }, items: (/** @type {Activity[]} */ all) => {
		list.add(all);
		happened(all);
		for (const { call, class: cls = "", object, method = "", time } of all) if (call && single(call)) saw({ id: call, cls, object, method, status: "pending", created: time });
	} });
	return list;
}

/** @param {import("../app.js").Place} place */
export async function page({ query, signal }) {
	const parts = [];
	if (await followsAll(signal)) {
		// The page has more than the platform keeps, so it shows a trace without loading anew.
		const list = activities(signal, (trace, click) => {
			if (click.ctrlKey || click.metaKey || click.shiftKey) return; // for another tab
			click.preventDefault();
			if (search.value !== trace) history.pushState(null, "", at`#/activity?text=${trace}`);
			[search.value, only.checked] = [trace, false];
			apply();
		});
		const search = h("input", { type: "search", placeholder: "class, object, method or message", input: apply });
		const only = h("input", { type: "checkbox", change: apply });
		search.value = query.get("text") ?? "";
		function apply() {
			const text = search.value.toLowerCase();
			keepFilter("#/activity", new URLSearchParams({ ...text && { text } }));
			list.filter((a) => (!only.checked || failed(a)) && (!text || `${a.class}/${a.object} ${a.method} ${JSON.stringify(a)}`.toLowerCase().includes(text)),
				!only.checked && /^[0-9a-f]{32}$/.test(text) ? "Nothing of this trace is here. The platform keeps only what has happened last, and nothing from before its start." : "");
		}
		apply();
		parts.push(section(["Live", "oaas events"], h("div", { class: "bar" }, field("Filter", search), h("label", { class: "check" }, only, "Only failures")), list.element));
	} else {
		parts.push(section("Live", await changes(signal)));
	}
	/** @returns {Promise<string[]>} */
	const names = async () => (await get("/api/class", signal)).classes.map((/** @type {{name: string}} */ c) => c.name);
	const letters = h("div"), same = h("div");
	/** The lists that are shown, by class. @type {Map<string, ReturnType<typeof lettersOf>>} */
	const lists = new Map();
	const show = changing((/** @type {string[]} */ classes) => put(letters, classes.length === 0 ? h("p", { class: "calm" }, "There are none. Events that cannot be delivered appear here.")
		: classes.map((cls) => lists.get(cls)?.element)));
	/** @type {() => Promise<void>} */
	const look = inTurn(async () => {
		const dead = await deadLetters(signal), classes = dead.map((d) => d.cls);
		for (const cls of lists.keys()) if (!classes.includes(cls)) lists.delete(cls);
		for (const d of dead) {
			const list = lists.get(d.cls) ?? lettersOf(d, look, signal);
			lists.set(d.cls, list);
			list.show(d.total);
		}
		show(classes);
		renew(same, command(oaas("trigger dead", [classes[0] ?? (await names())[0] ?? "CLASS"])));
	});
	await look().catch((error) => put(letters, problem(error)));
	void every(10000, signal, look);
	parts.push(background(names, 5000, signal).element, bulkCalls(names, 10000, signal).element);
	if (has("GET /api/class/{cls}/{pid}/dead-letters")) parts.push(section(["Dead letters", same], letters));
	return h("div", null, head({ title: "Calls and events" }), parts);
}

/**
 * The changes of one class, for users who may not follow all that happens, and for older platforms.
 * @param {AbortSignal} signal
 */
async function changes(signal) {
	/** @type {{classes: {name: string}[]}} */
	const { classes: all } = await get("/api/class", signal);
	if (all.length === 0) return empty("No class is deployed.");
	const reads = await Promise.all(all.map((c) => may("viewer", c.name.split(".")[0]) || allowed("read", c.name)));
	const classes = all.filter((_, i) => reads[i]);
	if (classes.length === 0) return h("p", { class: "calm" }, "You may not read the changes of any class.");
	const choice = h("select", { change: () => show() }, classes.map((c) => h("option", null, c.name)));
	const place = h("div");
	let watching = new AbortController();
	signal.addEventListener("abort", () => watching.abort());
	function show() {
		watching.abort();
		watching = new AbortController();
		const list = changeTable(choice.value);
		void follow(at`/api/class/${choice.value}/events?from=earliest`, { signal: watching.signal, items: list.add, again: list.clear, state: list.loaded });
		put(place, command(oaas("events", [choice.value], "--from earliest")), list.element);
	}
	show();
	return h("div", null, field("Class", choice), place);
}

/**
 * @typedef {{object_id: string, version: number, source: string, time: string, changes: {key: string, action: string, value?: string}[],
 *   method?: {name: string, action: string, code?: string, message?: string}, gap?: {missing?: number, remade?: boolean}}} Change
 */

/**
 * A table of changes with their causes.
 * @param {string} cls
 * @param {boolean} [one] whether all are of one object
 */
export function changeTable(cls, one = false) {
	const mark = /** @type {Record<string, string>} */ ({ create: "+", update: "~", delete: "−" });
	/** @type {import("../rows.js").Column<Change>[]} */
	const columns = [
		{ name: "Time", width: 116, late: 1, cell: (c) => (c.time ? h("time", { datetime: c.time, title: c.time }, when(c.time)) : "") },
		{ name: "Object", width: 160, cell: (c) => h("a", { href: at`#/classes/${cls}/${c.object_id}` }, c.object_id) },
		{ name: "Version", width: 84, late: 1, cell: (c) => c.version || "" },
		{
			name: "Cause", width: 170, cell: (c) => {
				if (c.gap) return badge("gap", "busy");
				if (!c.method) return "written from outside";
				return c.method.action === "error" ? badge(`${c.method.name} failed`, "bad") : `method ${c.method.name}`;
			},
		},
		{
			name: "Changes", cell: (c) => {
				if (c.gap) return c.gap.remade ? "the data was created anew" : `${count(c.gap.missing ?? 0, "change")} expired`;
				if (c.method?.action === "error") return whole(c.method.message);
				return c.changes.map((e) => `${mark[e.action] ?? e.action}${e.key}`).join("  ");
			},
		},
	];
	return tailTable("Changes", one ? columns.filter((c) => c.name !== "Object") : columns, "Changes appear here, with those of the last hour.");
}
