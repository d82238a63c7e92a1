// A class: its objects in a live table, its methods, entries, schedules, triggers and subscriptions.

import { Failure, at, changing, every, get, has, may } from "../api.js";
import { badge, facts, h, head, put, renew, section, table } from "../dom.js";
import { bulkCalls } from "../bulk.js";
import { callForm, parametersOf } from "../call.js";
import { speeds } from "../metrics.js";
import { objects } from "../objects.js";
import { timers } from "../timers.js";
import { count, oaas, span, took } from "../text.js";

/**
 * @typedef {{name: string, on: string, entry?: string, method?: string, condition?: string,
 *   target: {class?: string, object?: string, method?: string, sink?: string}}} Trigger
 */

/** @param {import("../app.js").Place} place */
export async function page({ names: [cls], query, signal }) {
	const form = h("div"), runs = h("div"), schedules = h("div"), rest = h("div"), visible = may("viewer", cls.split(".")[0]);
	/** @type {ReturnType<typeof objects>} */
	let list;
	const calls = bulkCalls(() => [cls], 3000, signal, cls);
	const showForm = changing((/** @type {[import("../call.js").Method[], Record<string, string[]>]} */ [all, parameters]) => put(form, all.length > 0 &&
		section("Call a method", callForm(cls, all, parameters, { signal, called: () => { list.refresh(); void calls.look(); }, where: () => list.where() }))));
	let shown = new AbortController(); // ends with what is shown of the class
	const showClass = changing((/** @type {[import("./classes.js").Class, Trigger[]]} */ [about, triggers]) => {
		shown.abort();
		shown = new AbortController();
		const now = AbortSignal.any([signal, shown.signal]);
		put(runs, about.methods.length > 0 && section(["Methods", oaas("class list", [cls])], methods(about, now)));
		put(rest, section(["Data", oaas("object indexes", [cls])], data(about, now)), triggers.length > 0 && section(["Triggers", oaas("trigger list", [cls])], table("Triggers", ["Name", "On", "Condition", "Calls"],
			triggers.map((t) => [
				t.name, `${t.on.replace("oaas.", "")} ${t.entry ?? t.method ?? ""}`, t.condition ? h("code", null, t.condition) : "always",
				t.target.sink ?? h("a", { href: at`#/classes/${t.target.class ?? cls}` }, `${t.target.method} of ${t.target.class}${t.target.object ? `/${t.target.object}` : ", same id"}`),
			]))), about.subscriptions.length > 0 && section(["Subscriptions", oaas("class list", [cls], "-o yaml")], table("Subscriptions", ["Event", "Source", "Calls"],
			about.subscriptions.map((s) => [s.type, s.source ?? "any", s.method]))));
	});
	const look = async () => {
		const [{ classes }, { triggers }, parameters, { timers: due }] = await Promise.all([
			get("/api/class", signal), visible ? get(at`/api/class/${cls}/triggers`, signal) : { triggers: [] }, parametersOf(cls),
			has("GET /api/class/{cls}/timers") && visible ? get(at`/api/class/${cls}/timers`, signal) : { timers: [] },
		]);
		/** @type {import("./classes.js").Class} */
		const about = classes.find((/** @type {{name: string}} */ c) => c.name === cls);
		if (!about) throw new Failure(`class "${cls}" is not deployed`, { code: "NO_CLASS" });
		list ??= objects(about, query, signal);
		showForm([about.methods, parameters]);
		renew(schedules, due.length > 0 && section(["Schedules", oaas("timer list", [cls])], timers(cls, due)));
		showClass([about, triggers]);
		return list;
	};
	const { command, element } = await look();
	void every(3000, signal, look);
	return h("div", null, head({ title: cls, path: [["Classes", "#/classes"]] }), section(["Objects", command], element), form, calls.element, runs, schedules, rest);
}

/**
 * The methods with their rates and times, where the server knows them.
 * @param {import("./classes.js").Class} about
 * @param {AbortSignal} signal
 */
function methods(about, signal) {
	const place = h("div");
	/** @param {Map<string, import("../metrics.js").Stats & {rate: number | null}>} [speed] */
	const show = (speed) => put(place, table("Methods", ["Method", "Function", "Runs", ...speed ? ["Calls", "Failed", "Per second", "Median", "95 % within"] : []],
		about.methods.map((m) => {
			const s = speed?.get(m.name);
			return [
				[m.name, " ", m.access !== "PUBLIC" && badge(m.access.toLowerCase(), "calm")],
				m.device ? "the device" : has("GET /api/v1/class-runtimes") ? h("a", { href: at`#/functions/${m.function}` }, m.function) : m.function,
				m.stateless ? "without an object" : m.readonly ? "reading, beside others" : m.device ? "beside others" : "alone on its object",
				...speed ? [s?.calls.toLocaleString("en") ?? 0, s?.failures ? badge(String(s.failures), "bad") : 0, s?.rate?.toFixed(1) ?? "–",
					s?.median_ms ? took(s.median_ms) : "–", s?.p95_ms ? took(s.p95_ms) : "–"] : [],
			];
		})));
	show();
	speeds(about.name, signal, show);
	return place;
}

/**
 * How the objects are stored, and what the platform knows of their entries.
 * @param {import("./classes.js").Class} about
 * @param {AbortSignal} signal
 */
function data(about, signal) {
	const typed = about.entries ?? [], expiring = about.expiring ?? [];
	const places = new Map(typed.filter((e) => e.index).map((e) => [e.key, h("span", null, "…")]));
	if (places.size > 0) indexes(about.name, places, signal);
	const names = new Set([...typed.map((e) => e.key), ...expiring.map((e) => e.entry)]);
	return h("div", null, facts([
		["Partitions", about.partitions], ["Storage", about.engine || "memory"], ["History", about.history ? span(about.history) : "none"],
		...about.expires ? [/** @type {[string, string]} */ (["Objects expire", `${span(about.expires)} after a write`])] : [],
	]), names.size > 0 && table("Entries", ["Entry", "Type", "Index", "Expires"], [...names].map((name) => {
		const type = typed.find((e) => e.key === name), after = expiring.find((e) => e.entry === name)?.after;
		return [name, type?.type ?? "any", places.get(name) ?? "none", after ? `${span(after)} after a write` : "never"];
	})));
}

/**
 * Shows the state of the indexes, until all are complete.
 * @param {string} cls
 * @param {Map<string, HTMLElement>} places by entry
 * @param {AbortSignal} signal
 */
function indexes(cls, places, signal) {
	const complete = new AbortController();
	signal.addEventListener("abort", () => complete.abort());
	const look = async () => {
		/** @type {{indexes: {entry: string, ready: boolean, done: number, objects: number, misfits: number, misfit?: string}[]}} */
		const { indexes: list } = await get(at`/api/class/${cls}/indexes`, signal);
		for (const x of list) {
			const place = places.get(x.entry);
			if (!place) continue;
			put(place, x.ready ? badge("ready", "good") : badge(`being built: ${x.done.toLocaleString("en")} of ${count(x.objects, "object")}`, "busy"),
				x.misfits > 0 && ` lacks ${count(x.misfits, "object")} with other values, such as ${x.misfit}`);
		}
		if (list.every((x) => x.ready)) complete.abort();
	};
	look().catch(() => {}); // the next look may succeed
	void every(2000, complete.signal, look);
}
