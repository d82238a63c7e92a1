// Numbers about the objects of a class that match: how many there are, and averages, also by group.

import { at, get } from "./api.js";
import { badge, button, command, field, h, problem, put, table } from "./dom.js";
import { number, oaas, quoted, when } from "./text.js";

/** The numbers, as the route and the command name them. */
const functions = [["avg", "Average"], ["min", "Smallest"], ["max", "Largest"], ["sum", "Sum"]];

/** Words that are no names in a condition. */
export const reserved = /^(as|break|const|continue|else|false|for|function|if|import|in|let|loop|package|namespace|null|return|true|var|void|while)$/;

/** @typedef {{group?: Record<string, unknown>, count: number} & Record<string, Record<string, unknown>>} Group */

/**
 * @param {string} cls
 * @param {() => string} where returns the condition
 * @param {AbortSignal} signal
 */
export function numbers(cls, where, signal) {
	const of = h("select", { change: () => look(true) }), by = h("select", { change: () => look(true) });
	const result = h("div", { "aria-live": "polite" }), same = h("div");
	const element = h("details", { toggle: () => look(true) }, h("summary", null, "Averages and sums"), h("div", { class: "bar" }, field("Numbers of", of), field("For each", by)), same, result);
	/** Whether the numbers are being read, and whether the objects have changed since then. */
	let busy = false, again = false;
	let running = new AbortController(); // ends the calculation that runs
	let rest = 0; // until when the platform has a rest from changes

	/** Reads the numbers. Those that were asked for before are not awaited if the user wants others. @param {boolean} [others] */
	async function look(others) {
		if (others) running.abort();
		if (!element.open || signal.aborted) return;
		if (busy && !others) return void (again = true);
		busy = true;
		again = false;
		const own = running = new AbortController(), ends = AbortSignal.any([signal, own.signal]);
		const stop = button("Stop", () => { own.abort(); put(result, h("p", { class: "calm" }, "Stopped. ", button("Calculate again", () => look(true), { class: "quiet" }))); }, { class: "quiet" });
		const slow = others ? setTimeout(() => put(result, h("p", null, badge("calculating", "busy"), " ", stop)), 300) : 0;
		const begun = performance.now(), condition = where(), key = of.value, group = by.value;
		// Of many objects, the platform has the number of all, or reads an index of one entry, but not both at once.
		const apart = key && !group && !condition;
		put(same, command(oaas("object list", [cls], condition && `--where ${quoted(condition)}`, group && `--group ${quoted(group)}`, !apart && "--count",
			key && functions.map(([name]) => `--${name} ${quoted(key)}`).join(" "))));
		try {
			const path = at`/api/class/${cls}/_/objects?`, params = new URLSearchParams({ ...!apart && { count: "true" }, ...condition && { where: condition }, ...group && { group }, ...key && Object.fromEntries(functions.map(([name]) => [name, key])) });
			/** @type {{groups: Group[]}[]} */
			const [{ groups }, all] = await Promise.all([get(path + params, ends), apart && get(`${path}count=true`, ends)]);
			ends.throwIfAborted();
			clearTimeout(slow);
			if (all) groups[0].count = all.groups[0].count;
			const most = 200;
			put(result, table("Numbers", [...group ? [group] : [], "Objects", ...key ? functions.map(([, title]) => title) : []], groups.slice(0, most).map((g) => [
				...group ? [link(g.group?.[group], group, condition)] : [], shown(g.count), ...key ? functions.map(([name]) => shown(g[name]?.[key])) : [],
			])), h("p", { class: "calm" }, groups.length > most && `The first ${most} of ${number(groups.length)} groups. `, `At ${when(new Date())}`));
		} catch (error) {
			clearTimeout(slow);
			if (!ends.aborted) put(result, problem(error));
		}
		if (own !== running) return; // the next one goes on
		busy = false;
		rest = performance.now() + Math.max(2000, 10 * (performance.now() - begun));
		if (again) later();
	}

	let due = false;
	/** Reads the numbers again when the platform has had a rest. */
	function later() {
		if (running.signal.aborted || due || !element.open) return;
		due = true;
		setTimeout(() => { due = false; void look(); }, Math.max(0, rest - performance.now()));
	}

	/** A group, which leads to its objects. @param {unknown} value @param {string} key @param {string} condition */
	function link(value, key, condition) {
		const entry = /^[a-z_]\w*$/i.test(key) && !reserved.test(key) ? key : `entries[${JSON.stringify(key)}]`;
		const one = `${entry} == ${JSON.stringify(value)}`;
		return h("a", { href: at`#/classes/${cls}?where=${condition ? `(${condition}) && ${one}` : one}` }, typeof value === "string" ? value : JSON.stringify(value));
	}

	return {
		element,
		/** Reads the numbers again: at once for another condition, and else when the last ones are some seconds old. @param {boolean} [now] */
		refresh: (now) => (now ? void look(true) : later()),
		/** Offers these entries. @param {string[]} keys those of which there are numbers @param {string[]} groups */
		offer(keys, groups) {
			for (const [choice, names, none] of /** @type {[HTMLSelectElement, string[], string][]} */ ([[of, keys, "–"], [by, groups, "all together"]])) {
				const known = [...choice.options].map((o) => o.value);
				if (known.length === 0) choice.append(h("option", { value: "" }, none));
				choice.append(...names.filter((name) => !known.includes(name)).map((name) => h("option", { value: name }, name)));
				if (known.length === 0 && choice === of && names.length > 0) choice.value = names[0];
			}
		},
	};
}

/** @param {unknown} value */
const shown = (value) => (typeof value === "number" ? number(value) : value === null || value === undefined ? "–" : String(value));
