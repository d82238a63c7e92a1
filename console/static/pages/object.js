// An object: its entries, edited in place; its methods and timers; and every change with its cause.

import { Failure, allowed, at, address, changing, every, follow, get, has, post, send, soon } from "../api.js";
import { button, confirmed, empty, field, h, head, problem, put, say, section } from "../dom.js";
import { background, callForm, parametersOf } from "../call.js";
import { device } from "../device.js";
import { chart, journal } from "../history.js";
import { shown } from "../objects.js";
import { full, longTable, pages } from "../rows.js";
import { bytesOf, count, jsonOf, kindOf, numberIn, oaas, size, textOf, when } from "../text.js";
import { timersNow, timersOf } from "../timers.js";
import { changeTable } from "./activity.js";

/** @typedef {import("../objects.js").Entry} Entry */
/** An entry with the tag of the version of the object with which it was read. @typedef {Entry & {tag: string}} Stored */

const cut = 4096; // bytes of a value that are loaded to be shown
const pageSize = 200; // entries that are loaded together
const most = 1 << 20; // bytes of a value that can be edited here

/** @param {import("../app.js").Place} place */
export async function page({ names: [cls, name], signal }) {
	const id = name.toLowerCase(), form = h("div"); // as the platform reads it
	const showForm = changing(async (/** @type {[import("../call.js").Method[], Record<string, string[]>]} */ [methods, parameters]) => {
		const callable = await Promise.all(methods.map((m) => !m.stateless && (m.access !== "PUBLIC" || allowed("call", `${cls}/${id}`, m.name))));
		put(form, callForm(cls, methods.filter((_, i) => callable[i]), parameters, { signal, object: id, called: () => refresh() }));
	});
	const look = async () => {
		const [{ classes }, parameters] = await Promise.all([get("/api/class", signal), parametersOf(cls)]);
		/** @type {import("./classes.js").Class | undefined} */
		const about = classes.find((/** @type {{name: string}} */ c) => c.name === cls);
		if (!about) throw new Failure(`class "${cls}" is not deployed`, { code: "NO_CLASS" });
		await showForm([about.methods, parameters]);
		return about;
	};
	const [about] = await Promise.all([look(), known(at`/api/class/${cls}/_/objects/${id}`, signal)]);
	void every(3000, signal, look);
	const writes = await allowed("write", `${cls}/${id}`);
	const plot = about.history ? chart(cls, id, about.history, signal) : null;
	const state = entries(about, id, writes, signal, plot?.show);
	const its = about.devices ? device(cls, id, writes, signal) : null;
	const timers = has("GET /api/class/{cls}/{pid}/objects/{oid}/timers") ? timersOf(cls, id, about.methods, writes, signal) : null;
	const calls = background(() => [cls], 3000, signal, id);
	const past = about.history ? journal(cls, id, writes, signal) : null;
	const changes = changeTable(cls, true); // where the class has no history
	const refresh = () => {
		state.refresh();
		its?.refresh();
		timers?.refresh();
		calls.look().catch(() => {}); // the next look may succeed
		past?.refresh();
		plot?.refresh();
	};
	const later = soon(200, signal, refresh);
	let was = ""; // what has changed before the stream begins is not in it
	void follow(at`/api/class/${cls}/_/objects/${id}/events` + (past ? "" : "?from=earliest"), {
		signal, again: changes.clear, state: (live, why) => {
			if (live) changes.loaded();
			const is = live ? "live" : why?.code === "NO_CLASS" ? "deleted" : "lost";
			if (is !== was && is !== "lost") refresh(); // what it says holds from then on
			was = is;
		}, items: (/** @type {import("./activity.js").Change[]} */ list) => {
			if (!past) changes.add(list);
			later();
		},
	});
	return h("div", null,
		head({ title: id, path: [["Classes", "#/classes"], [cls, at`#/classes/${cls}`]], command: oaas("object get", [cls, id]), actions: [writes && state.remove] }),
		h("div", { class: "pair" },
			h("div", null, its?.element, section("State", state.element), timers && section(["Timers", oaas("timer list", [cls, id])], timers.element)),
			section("Call a method", form)),
		calls.element,
		plot?.element,
		past ? section(["Journal", oaas("object history", [cls, id])], past.element)
			: section(["Journal", oaas("events", [cls, id], "--from earliest")], changes.element));
}

/**
 * Fails if there can be no object with this id. That there is none yet is no failure.
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function known(path, signal) {
	await get(`${path}/entries?limit=1&values=0`, signal).catch((error) => { if (error.code === "INVALID_OBJECT_ID") throw error; });
}

/**
 * The entries of an object, live.
 * @param {import("./classes.js").Class} about
 * @param {string} id
 * @param {boolean} writes whether the user may change the object
 * @param {AbortSignal} signal
 * @param {(key: string, byUser: boolean) => void} [plot] shows a number over time, where there is a history
 */
function entries(about, id, writes, signal, plot) {
	const cls = about.name;
	const path = at`/api/class/${cls}/_/objects/${id}`;
	const notice = h("div", null, h("p", { class: "calm" }, "Loading…")), adding = h("div"), summary = h("p", { class: "state" });
	let version = 0, expires = "";
	/** The forms of the entries that are being edited. @type {Map<string, HTMLElement>} */
	const editors = new Map();
	/** Entries that others have deleted while they are edited here. Their rows stay. @type {Entry[]} */
	let gone = [];
	/** Numbers that were seen, by key: the newest 60. @type {Map<string, {version: number, values: number[]}>} */
	const past = new Map();
	/** @type {Map<string, Entry>} */
	const known = new Map();

	const source = pages(pageSize, full(pageSize, async (cursor, limit) => {
		/** @type {{entries: Entry[], version: number, expires?: string, next_cursor?: string}} */
		const got = await get(`${path}/entries?values=${cut}&limit=${limit}&cursor=${cursor}`, signal);
		version = got.version;
		expires = got.expires ? `, expires ${when(got.expires)}` : "";
		if (known.size > 5000) for (const key of known.keys()) if (!editors.has(key)) known.delete(key);
		const rows = got.entries.map((e) => {
			const old = known.get(e.key);
			if (old?.version === e.version && old.data === e.data) return old; // versions begin anew when all objects were deleted
			known.set(e.key, e);
			remember(e);
			return e;
		});
		const numbers = rows.map((e) => e.key).filter((key) => past.has(key) && !key.startsWith("desired:"));
		const first = about.entries?.find((e) => e.index && numbers.includes(e.key))?.key ?? numbers[0];
		if (first) plot?.(first, false);
		return { rows, next: got.next_cursor };
	}), changed);
	const list = longTable(`Entries of ${id}`, [
		{ name: "Entry", width: 130, small: 108, cell: (e) => e.key },
		{ name: "Value", cell: value },
		{
			name: "Over time", width: 110, small: 84, cell: (e) => {
				const line = picture(past.get(e.key)?.values ?? []);
				return plot && past.has(e.key) ? h("button", { type: "button", class: "value", "aria-label": `Show ${e.key} over time`, click: () => plot(e.key, true) }, line || "Show") : line;
			},
		},
		...about.expiring ? [/** @type {import("../rows.js").Column<Entry>} */ ({ name: "Expires", width: 110, cell: (e) => (e.expires ? when(e.expires) : "") })] : [],
	], { ...source, count: () => source.count() + gone.length, item: (i) => source.item(i) ?? gone[i - source.count()], key: (e) => e.key });

	/** Finds the entries that are edited, and are no longer in the list. */
	function findGone() {
		const there = editors.size > 0 ? Array.from({ length: source.count() }, (_, i) => source.item(i)?.key ?? "") : [];
		gone = [...editors.keys()].filter((key) => !there.includes(key) && (!source.more() || there.some((other) => other > key))).flatMap((key) => known.get(key) ?? []);
	}

	/** @param {unknown} [error] */
	function changed(error) {
		if (signal.aborted) return;
		findGone();
		const never = error instanceof Failure && error.code === "NO_OBJECT";
		const none = !error && source.count() === 0;
		put(notice, never ? empty(`There is no object ${id}. An object exists from its first change on: call a method, or set an entry.`,
			oaas("object set", [cls, id, "note=hello"])) : none ? h("p", { class: "calm" }, "It has no entries.") : error ? problem(error) : null);
		list.element.hidden = (never || none) && editors.size === 0;
		list.element.classList.toggle("old", never);
		remove.hidden = never;
		put(summary, never || version === 0 ? "" : `version ${version}, ${all()}${expires}`);
		list.draw();
	}

	/** Says how many entries there are. */
	const all = () => (source.more() ? `more than ${count(source.count() - 1, "entry")}` : count(source.count(), "entry"));

	/** @param {Entry} e */
	function remember(e) {
		const number = e.size < 30 ? numberIn(textOf(bytesOf(e.data))) : NaN;
		if (Number.isNaN(number)) return past.delete(e.key);
		const values = past.get(e.key)?.values ?? [];
		past.set(e.key, { version: e.version, values: [...values, number].slice(-60) });
	}

	/**
	 * The value as a button that begins to edit it.
	 * @param {Entry} e
	 */
	function value(e) {
		const form = editors.get(e.key);
		if (form) return form;
		const text = textOf(bytesOf(e.data), e.size > cut);
		if (e.type !== 0 || e.size > most || text === null || !keepsLines(e.size > cut ? text.replace(/\r$/, "") : text)) {
			return [h("a", { href: address(path + at`/entries/${e.key}`), download: `${id}.${e.key}` }, `Download ${size(e.size)}`), " ",
				e.type !== 0 || text !== null ? shown(e) : ""];
		}
		if (!writes) return shown(e);
		return h("button", { type: "button", class: "value", title: `Edit ${size(e.size)}`, click: () => edit(e) }, shown(e));
	}

	/**
	 * Reads an entry as it is now, or null if there is none. A value that cannot be edited here has only its beginning.
	 * @param {string} key
	 * @param {AbortSignal} [until]
	 * @returns {Promise<Stored | null>}
	 */
	async function read(key, until) {
		const ask = async (/** @type {string} */ from) => {
			const answer = await send("GET", path + from, { signal: until, headers: { Accept: "application/json" } }), found = await answer.json();
			// The tag tells versions from those before a restart, too. Some proxies make it a weak one, which would match nothing.
			return { found, tag: answer.headers.get("ETag")?.replace(/^W\//, "") || `"${found.object_version ?? found.version}"` };
		};
		try {
			const { found: { entries: [e] }, tag } = await ask(at`/entries?prefix=${key}&limit=1&values=${cut}`);
			if (e?.key !== key) return null;
			if (e.size <= cut || e.size > most) return { ...e, tag };
			const whole = await ask(at`/entries/${key}`);
			return { ...whole.found, size: bytesOf(whole.found.data).length, tag: whole.tag };
		} catch (error) {
			if (error instanceof Failure && error.code === "NO_OBJECT") return null;
			throw error;
		}
	}

	/** @param {Entry} e */
	async function edit(e) {
		const now = await read(e.key, signal); // the row may be older, or have only the beginning
		if (!now) return say(`${e.key} was deleted`, { bad: true });
		const stored = now.size > most ? null : textOf(bytesOf(now.data));
		const inQuotes = stored !== null && kindOf(stored) === "text" && jsonOf(stored) === stored.trim(), text = inQuotes ? String(JSON.parse(stored)) : stored;
		if (text === null || !keepsLines(text)) return say("This value is too long to be edited here, or not text whose lines all end in the same way", { bad: true });
		const form = editors.get(e.key) ?? editor(e, text, now, inQuotes);
		editors.set(e.key, form);
		list.element.scrollLeft = 0; // so that all of the form can be seen
		redraw(e);
		form.querySelector("textarea")?.focus();
		form.scrollIntoView({ block: "nearest" });
	}

	/** Shows the row of an entry anew. @param {Entry} e */
	function redraw(e) {
		const cell = [...list.element.querySelectorAll("tbody tr")].find((row) => row.firstElementChild?.textContent === e.key)?.children[1];
		if (!cell) return;
		const focused = cell.contains(document.activeElement);
		put(cell, ...[value(known.get(e.key) ?? e)].flat());
		if (focused) cell.querySelector("button")?.focus();
	}

	/**
	 * @param {Entry} e
	 * @param {string} before
	 * @param {Stored} known what the user has seen
	 * @param {boolean} inQuotes whether the entry holds a text as JSON, which is edited without its quotes
	 */
	function editor(e, before, known, inQuotes) {
		const text = h("textarea", { rows: 1, spellcheck: "false", "aria-label": `Value of ${e.key}` });
		text.value = before;
		const note = h("div", { "aria-live": "polite" });
		/** Says why the value is not saved, where it can be seen. @param {...import("../dom.js").Child} why */
		const tell = (...why) => {
			put(note, ...why);
			buttons.hidden = false;
			note.scrollIntoView({ block: "nearest" });
		};
		/** Lets the user choose between two values, and nothing else. @param {...import("../dom.js").Child} choice */
		const ask = (...choice) => {
			tell(...choice);
			if (buttons.contains(document.activeElement)) text.focus();
			buttons.hidden = true;
		};
		const end = () => {
			editors.delete(e.key);
			redraw(e);
			if (gone.length > 0) changed();
		};
		// Browsers write all line ends in their own way.
		const typed = () => (before.includes("\r\n") ? text.value.replaceAll("\n", "\r\n") : text.value);
		let quote = inQuotes; // as the user has chosen for what is being saved
		const written = () => (quote ? JSON.stringify(typed()) : typed());

		/**
		 * Writes or deletes the entry, unless somebody else has changed it. Then the user has to choose.
		 * @param {"PUT" | "DELETE"} method
		 * @param {boolean} [anyway] whatever the entry is now
		 * @returns {Promise<boolean>} whether it is done
		 */
		async function change(method, anyway, tries = 5) {
			try {
				await send(method, path + at`/entries/${e.key}`, { ...method === "PUT" && { body: new Blob([written()]) }, headers: anyway ? {} : { "If-Match": known.tag } });
			} catch (error) {
				const failure = error instanceof Failure ? error : new Failure(String(error));
				if (!["VERSION_MISMATCH", "NO_OBJECT", "NO_ENTRY"].includes(failure.code)) return tell(problem(failure)), false;
				const theirs = await read(e.key);
				const same = theirs?.data === known.data && theirs.size === known.size;
				// Who chooses knows the value of this moment, and not a later one.
				const any = same || !theirs, mine = method === "DELETE" ? button("Delete it", () => remove(any)) : button("Save mine", async () => { if (await change("PUT", any)) done(); });
				if (!theirs) {
					if (method === "DELETE") return true;
					ask(h("p", { class: "warning" }, "Somebody else has deleted it meanwhile."), mine, button("Leave it deleted", end));
					return false;
				}
				known = theirs;
				if (same && tries > 1) return change(method, false, tries - 1); // only other entries have changed
				ask(h("p", { class: "warning" }, same ? `${id} changes all the time. The value is still ` : "Somebody else has changed it meanwhile, to ",
					h("code", null, start(theirs)), "."), h("div", { class: "buttons" }, mine, button("Keep theirs", end)));
				return false;
			}
			return true;
		}
		const done = () => { end(); source.refresh(); };

		/**
		 * @param {"text" | "any"} [as] what the user has chosen for a value of another type
		 * @returns {Promise<void>}
		 */
		async function save(as) {
			const was = inQuotes ? "text" : kindOf(before), is = kindOf(text.value), a = (/** @type {string} */ kind) => (/^(text|nothing)$/.test(kind) ? kind : `${/^[aeiou]/.test(kind) ? "an" : "a"} ${kind}`);
			// A text in quotes that has looked like a number before may do so again.
			if (!as && was !== is && kindOf(before) !== is && (before !== "" || inQuotes)) {
				const indexed = about.entries?.some((one) => one.index && one.key === e.key); // the platform refuses other values
				return tell(h("p", { class: "warning" }, `${e.key} holds ${a(was)}; this is ${a(is)}.`,
					was === "number" && /^-?\d+,\d+$/.test(text.value.trim()) && ` Write ${text.value.trim().replace(",", ".")}`),
				was === "text" && button("Save it as text", () => save("text")), " ",
				!indexed && button("Save it anyway", () => save("any")));
			}
			quote = as ? as === "text" : inQuotes;
			if (await change("PUT")) done();
		}

		/** @param {boolean} [anyway] */
		async function remove(anyway) {
			const last = known;
			if (!await change("DELETE", anyway)) return;
			done();
			say(`${e.key} is deleted`, last.size > most ? {} : { undo: () => set(e.key, new Blob([bytesOf(last.data)])) });
		}
		const buttons = h("div", { class: "buttons" }, h("button", { class: "main" }, "Save"), h("button", { type: "button", click: end }, "Cancel"),
			button("Delete", () => remove(), { class: "danger" }));
		return h("form", {
			class: "editor", submit: (/** @type {Event} */ ev) => { ev.preventDefault(); void save(); }, keydown: (/** @type {KeyboardEvent} */ ev) => {
				if (ev.isComposing) return; // the key belongs to letters such as those of Japanese
				if (ev.key === "Escape") end();
				if (ev.key === "Enter" && !ev.shiftKey) { ev.preventDefault(); void save(); }
			},
		}, text, buttons, note);
	}

	/** Writes an entry that is new; if there is one, after a question. @param {string} key @param {Blob} value @param {AbortSignal} [until] */
	async function set(key, value, until) {
		// If no entry can have this key, the write says why.
		const known = await read(key.toLowerCase(), until).catch((error) => { if (error.status === 400) return null; throw error; });
		if (known && !await confirmed({ title: `${key} exists`, verb: "Replace it", text: `Its value is ${start(known)}` })) return false;
		await send("PUT", path + at`/entries/${key}`, { body: value, headers: known ? { "If-Match": known.tag } : {} });
		source.refresh();
		return true;
	}

	const key = h("input", { required: true, autocomplete: "off", autocapitalize: "off", spellcheck: "false" }), fresh = h("input", { autocomplete: "off", spellcheck: "false" });
	const refused = h("div", { "aria-live": "polite" });
	if (writes) put(adding, h("details", null, h("summary", null, "Set another entry"), h("form", {
		class: "bar", submit: async (/** @type {Event} */ e) => {
			e.preventDefault();
			put(refused);
			try {
				if (await set(key.value.trim(), new Blob([fresh.value]), signal)) key.value = fresh.value = "";
			} catch (error) {
				put(refused, problem(error));
			}
		},
	}, field("Key", key), field("Value", fresh), h("button", null, "Set")), refused));

	const remove = button("Delete…", async () => {
		const kept = about.history !== undefined, set = await timersNow(cls, id, signal);
		if (!await confirmed({
			title: `Delete ${id}?`, verb: "Delete it", word: id,
			text: `The object will be deleted, with ${all()}${set.length > 0 ? ` and ${count(set.length, "timer")}` : ""}. ${
				!kept ? "This cannot be undone." : `Its journal can bring it back${set.length > 0 ? ", but no timers" : ""}.`}`,
		})) return;
		await post("DELETE", path);
		say(`${id} is deleted`, kept ? { undo: async () => {
			const { history: [end] } = await get(`${path}/history?limit=1`); // others may have changed it until then
			await send("POST", `${path}/revert?as_of=v${end.version - 1}`, { headers: { "If-None-Match": "*" } });
			for (const again of set) await again();
		} } : {});
		if (!signal.aborted) location.hash = at`#/classes/${cls}`;
	}, { class: "danger" });
	return { element: h("div", null, summary, notice, list.element, adding), refresh: () => source.refresh(), remove };
}

/** Reports whether a field for text keeps the line ends of a text: browsers write all of them in the same way. @param {string} text */
const keepsLines = (text) => !/\r(?!\n)/.test(text) && (!text.includes("\r\n") || !/(?<!\r)\n/.test(text));

/** Returns the beginning of a value. @param {Entry} e */
const start = (e) => (textOf(bytesOf(e.data), true) ?? size(e.size)).slice(0, 200);

/**
 * Draws numbers as a line.
 * @param {number[]} values
 */
function picture(values) {
	if (values.length < 2) return "";
	const low = Math.min(...values), high = Math.max(...values), svg = "http://www.w3.org/2000/svg";
	const image = document.createElementNS(svg, "svg"), line = document.createElementNS(svg, "polyline");
	image.setAttribute("viewBox", "0 0 100 20");
	image.setAttribute("role", "img");
	image.setAttribute("aria-label", `from ${values[0]} to ${values.at(-1)}, between ${low} and ${high}`);
	line.setAttribute("points", values.map((v, i) => `${(i * 96) / (values.length - 1) + 2},${high === low ? 10 : 18 - ((v - low) * 16) / (high - low)}`).join(" "));
	image.append(line);
	return image;
}
