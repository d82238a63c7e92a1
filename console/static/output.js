// What a function prints, live.

import { at, follow, has, may } from "./api.js";
import { field, h, section, whole } from "./dom.js";
import { continues, firstLine, lineOf } from "./logs.js";
import { tailTable } from "./rows.js";
import { missing, oaas, when } from "./text.js";

/** @typedef {{time: string, revision?: string, pid?: number, pod?: string, stream: string, text: string, missed?: number}} Line */

/** Reports whether a runtime has logged a line, below the level of a warning. @param {string} text */
const harmless = (text) => Boolean(lineOf(text).of) && !/^(ERROR|WARN)/.test(text);

/** The codes by which programs colour and emphasize what they print. */
const colors = /\x1b\[[\d;:]*m/g;

/** The process or the pod that has printed a line; names of pods differ at their ends. @param {Line} l */
const origin = (l) => l.pid ?? (l.pod ? h("span", { title: l.pod }, l.pod.replace(/^.*-/, "")) : "");

/**
 * The output of a function, or false if the user may not see it.
 * @param {string} name
 * @param {string} pkg
 * @param {AbortSignal} signal
 */
export function output(name, pkg, signal) {
	if (!has("GET /api/v1/functions/{name}/logs") || !may("developer", pkg)) return false;
	const lines = tailTable(`Output of ${name}`, /** @type {import("./rows.js").Column<Line>[]} */ ([
		{ name: "Time", width: 96, small: 84, cell: (l) => h("time", { datetime: l.time, title: l.time }, when(l.time)) },
		{ name: "Instance", width: 84, late: 2, cell: origin },
		{ name: "Of", width: 220, late: 1, cell: (l) => lineOf(l.text).of },
		{ name: "Text", small: 240, cell: (l) => whole(missing(l.missed) + l.text, l.stream === "stderr" && !harmless(l.text) ? "log stderr" : "log", missing(l.missed) + firstLine(lineOf(l.text).text)) },
	]), "What the function prints appears here.", (a, b) => (a.pid === b.pid && a.pod === b.pod && a.stream === b.stream && !b.missed && continues(a.text, b.text)
		? { ...a, text: `${a.text}\n${b.text}` } : null));
	void follow(at`/api/v1/functions/${name}/logs?follow=true&tail=5000`, {
		signal, items: (/** @type {Line[]} */ list) => lines.add(list.map((l) => ({ ...l, text: l.text.replace(colors, "") }))), again: lines.clear, state: lines.loaded,
	});
	const search = h("input", { type: "search", placeholder: "text", input: () => {
		const text = search.value.toLowerCase();
		lines.filter((l) => l.text.toLowerCase().includes(text));
	} });
	return section(["Output", oaas("func logs", [name], "--follow")], h("div", { class: "bar" }, field("Filter", search)), lines.element);
}
