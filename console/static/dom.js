// Elements, and the parts that all pages are made of. Strings always become text, never HTML.

import { plain } from "./text.js";

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {{[name: string]: string | number | boolean | undefined | ((event: any) => void)}} Props */

/**
 * Makes an element. A property that is a function listens to the event of its name; true is an
 * attribute without a value, and false or undefined none.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Props | null} [props]
 * @param {...(Child | Child[])} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function h(tag, props, ...children) {
	const element = document.createElement(tag);
	for (const [name, value] of Object.entries(props ?? {})) {
		if (typeof value === "function") element.addEventListener(name, value);
		else if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : name === "value" ? String(value) : plain(String(value)));
	}
	put(element, ...children);
	return element;
}

/**
 * Replaces the children of an element.
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function put(element, ...children) {
	const nodes = [];
	for (const child of children.flat()) {
		if (child === null || child === undefined || child === false) continue;
		nodes.push(child instanceof Node ? child : plain(String(child)));
	}
	element.replaceChildren(...nodes);
}

/**
 * Shows new content in an element. What has not changed stays, with the focus and the selection.
 * Buttons stay if they look the same, so they have to do the same then.
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export const renew = (element, ...children) => become(element, h("div", null, ...children));

/**
 * @param {Node} node
 * @param {Node} next has the new content, which moves
 */
function become(node, next) {
	const old = [...node.childNodes], wanted = [...next.childNodes];
	wanted.forEach((child, i) => {
		const part = old[i];
		if (!part) node.appendChild(child);
		else if (part.isEqualNode(child)) return;
		else if (part instanceof HTMLButtonElement || !part.hasChildNodes() || !part.cloneNode().isEqualNode(child.cloneNode())) part.replaceWith(child);
		else become(part, child);
	});
	old.slice(wanted.length).forEach((part) => part.remove());
}

/**
 * Shows a command of `oaas` that does what the page does, with a button that copies it.
 * @param {string} text
 */
export function command(text) {
	// a word stays on one line, also --one-with-dashes
	const code = h("code", null, text.split(" ").flatMap((word, i) => [i > 0 && " ", h("span", null, word)]));
	const button = h("button", { type: "button", class: "quiet", "aria-label": `Copy ${text}`, click: () => copy(code) }, "Copy");
	return h("div", { class: "command" }, h("span", { "aria-hidden": "true" }, "$"), code, button);
}

/** @param {HTMLElement} code */
async function copy(code) {
	try {
		await navigator.clipboard.writeText(code.textContent ?? "");
		say("Copied");
	} catch {
		getSelection()?.selectAllChildren(code); // browsers have no clipboard for pages of plain HTTP
		say("The command is selected: copy it with Ctrl+C");
	}
}

/**
 * The head of a page: the path to it, its title, and the command that does the same.
 * @param {{title: string, path?: [string, string][], command?: string, actions?: Child[]}} o
 */
export function head(o) {
	const path = (o.path ?? []).map(([name, to]) => h("li", null, h("a", { href: to }, name)));
	return h("header", { class: "head" },
		path.length > 0 && h("nav", { "aria-label": "Path" }, h("ol", null, path)),
		h("h1", { tabindex: -1 }, o.title), o.command ? command(o.command) : null, h("div", { class: "actions" }, o.actions ?? []));
}

/**
 * A part of a page with a heading, and the command that does the same.
 * @param {string | [string, string | HTMLElement]} title
 * @param {...(Child | Child[])} children
 */
export function section(title, ...children) {
	const [name, same] = [title].flat();
	return h("section", { "aria-label": String(name) }, h("div", { class: "title" }, h("h2", null, name), typeof same === "string" ? command(same) : same), ...children);
}

/**
 * What a page says when there is nothing yet, with the next commands.
 * @param {string} text
 * @param {...string} commands
 */
export const empty = (text, ...commands) => h("div", { class: "empty" }, h("p", null, text), commands.map(command));

/**
 * Says why something failed.
 * @param {unknown} error
 */
export function problem(error) {
	const e = /** @type {Error & {code?: string, problems?: {path: string, message: string}[]}} */ (error);
	const [first, ...rest] = e.message.split("\n"); // such as a stack, whose marks stand below letters
	return h("div", { class: "problem", role: "alert" }, h("p", null, first, e.code ? h("span", { class: "code" }, " ", e.code) : null),
		rest.length > 0 && h("pre", { tabindex: 0 }, rest.join("\n")),
		e.problems && e.problems.length > 1 ? h("ul", null, e.problems.map((p) => h("li", null, h("code", null, p.path), " ", p.message))) : null);
}

/**
 * A short table. Long ones are in rows.js.
 * @param {string} label
 * @param {string[]} columns
 * @param {(Child | Child[])[][]} rows
 */
export function table(label, columns, rows) {
	return h("div", { class: "scroll", role: "group", "aria-label": label, tabindex: 0 }, h("table", null,
		h("thead", null, h("tr", null, columns.map((name) => h("th", { scope: "col" }, name || h("span", { class: "unseen" }, "Actions"))))),
		h("tbody", null, rows.map((row) => h("tr", null, row.map((cell) => h("td", null, ...[cell].flat())))))));
}

/**
 * A text for which its cell may be too small. A click shows all of it.
 * @param {string | undefined} text
 * @param {string} [kind] another class of the element
 * @param {string} [short] what the cell shows
 */
export function whole(text, kind = "", short = text) {
	if (!text) return "";
	// Browsers lay out all of a line, also what its cell hides.
	const begin = (all = "") => (all.length > 1000 ? `${all.slice(0, 1000)}…` : all);
	return h("button", { type: "button", class: `whole ${kind}`, title: begin(text), click: () => {
		const dialog = h("dialog", { class: "wide", "aria-label": "The whole text", close: () => dialog.remove() }, h("pre", { tabindex: 0 }, text),
			h("form", { method: "dialog", class: "buttons" }, h("button", null, "Close")));
		open(dialog);
	} }, begin(short));
}

/**
 * Shows a dialog until it is closed, or until the user goes to another page, unless it stays.
 * @param {HTMLDialogElement} dialog
 */
function open(dialog, stays = false) {
	const leave = () => { if (!stays) dialog.close("no"); };
	addEventListener("hashchange", leave);
	dialog.addEventListener("close", () => removeEventListener("hashchange", leave));
	document.body.append(dialog);
	dialog.showModal();
}

/**
 * Names with their values.
 * @param {[string, Child | Child[]][]} list
 */
export const facts = (list) =>
	h("dl", { class: "facts" }, list.map(([name, value]) => h("div", null, h("dt", null, name), h("dd", null, ...[value].flat()))));

/**
 * A word about a state, with a color. The word says it all, for those who do not see the color.
 * @param {string} word
 * @param {"good" | "busy" | "bad" | "calm"} mood
 */
export const badge = (word, mood) => h("span", { class: `badge ${mood}` }, word);

let names = 0;

/**
 * A form field with its label.
 * @template {HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement} E
 * @param {string} label
 * @param {E} input
 */
export function field(label, input) {
	input.id ||= `field-${++names}`;
	return h("div", { class: "field" }, h("label", { for: input.id }, label), input);
}

/**
 * A button. While its action runs, it cannot be pressed again; why it fails is said.
 * @param {string} text
 * @param {() => unknown} action
 * @param {Props} [props]
 */
export function button(text, action, props) {
	const b = h("button", {
		type: "button", ...props, click: async () => {
			const focused = b === document.activeElement;
			b.disabled = true; // which loses the focus
			try {
				await action();
			} catch (error) {
				const { name, message } = /** @type {Error} */ (error);
				if (name !== "AbortError") say(message, { bad: true }); // else the user has left the page
			} finally {
				b.disabled = false;
				if (focused && document.activeElement === document.body) b.focus();
			}
		},
	}, text);
	return b;
}

/**
 * Says something at the edge of the page, and to screen readers. `undo` adds a button, which stays: the
 * keyboard needs its time to get there.
 * @param {string} text
 * @param {{bad?: boolean, undo?: () => unknown}} [o]
 */
export function say(text, o = {}) {
	const place = /** @type {HTMLElement} */ (document.getElementById("said"));
	const note = h("div", { class: o.bad ? "note bad" : "note" }, h("span", null, text));
	const { undo } = o;
	if (undo) note.append(button("Undo", async () => { await undo(); note.remove(); }, { class: "quiet" }));
	note.append(h("button", { type: "button", class: "quiet", "aria-label": "Close", click: () => note.remove() }, "×"));
	place.replaceChildren(note);
	if (o.bad) addEventListener("hashchange", () => note.remove(), { once: true }); // it is about this page
	if (!undo) setTimeout(() => note.remove(), o.bad ? 15000 : 4000);
}

/**
 * Asks for a token.
 * @param {string} why
 * @returns {Promise<string>} "" if the user has none
 */
export async function askToken(why) {
	const token = h("input", { type: "password", autocomplete: "off" });
	const given = await confirmed({
		title: "Log in", text: `${why[0].toUpperCase()}${why.slice(1)}.`, verb: "Go on", harmless: true, stays: true, also: h("div", null, field("Token", token),
			h("p", { class: "calm" }, "The browser keeps the token until it is closed. An operator makes one with: oaas token create NAME --role viewer")),
	});
	return given ? token.value.trim() : "";
}

/**
 * Asks before something that cannot be undone, or for a choice if it is harmless. `word` has to be typed first.
 * `back` is the button that does nothing. The question goes with the page, unless it `stays`.
 * @param {{title: string, text: string, verb: string, word?: string, also?: Child, harmless?: boolean, back?: string, stays?: boolean}} o
 * @returns {Promise<boolean>}
 */
export function confirmed(o) {
	const { promise, resolve } = Promise.withResolvers();
	const go = h("button", { value: "yes", class: o.harmless ? "main" : "danger", disabled: o.word !== undefined }, o.verb);
	const typed = h("input", { autocomplete: "off", spellcheck: "false", input: () => { go.disabled = typed.value !== o.word; } });
	const dialog = h("dialog", { "aria-label": o.title, close: () => { dialog.remove(); resolve(dialog.returnValue === "yes"); } },
		h("form", { method: "dialog" }, h("h2", null, o.title), h("p", null, o.text), o.also ?? null,
			o.word === undefined ? null : field(`Type ${o.word} to confirm`, typed),
			h("div", { class: "buttons" }, h("button", { type: "button", click: () => dialog.close("no") }, o.back ?? "Cancel"), go)));
	open(dialog, o.stays);
	if (o.word !== undefined) typed.focus();
	return promise;
}
