// The objects of a class in a live table. The address has the condition that selects them, their order,
// and the place in the list.

import { Failure, at, follow, get, keepFilter, soon } from "./api.js";
import { badge, button, command, empty, field, h, problem, put } from "./dom.js";
import { comparesNames, hints } from "./hints.js";
import { numbers, reserved } from "./numbers.js";
import { full, longTable, pages } from "./rows.js";
import { bytesOf, count, kindOf, oaas, quoted, size, textOf, when } from "./text.js";

/**
 * @typedef {{key: string, data: string, type: number, version: number, size: number, expires?: string}} Entry
 * @typedef {{object_id: string, version: number, entry_count: number, entries: Entry[]}} Row
 * @typedef {import("./rows.js").Source<Row> & {refresh: () => void, renew: () => void, more: () => boolean, measured: () => boolean, place: (row: number) => {from: string, row: number}, stop: () => void}} Source
 */

const pageSize = 200; // rows that are loaded together
const columnsMax = 12;

/**
 * @param {import("./pages/classes.js").Class} about
 * @param {URLSearchParams} query the filter of the address
 * @param {AbortSignal} signal
 */
export function objects(about, query, signal) {
	const cls = about.name;
	const same = h("div"), live = h("span"), total = h("span"), notice = h("div", { "aria-live": "polite" }, h("p", { class: "calm" }, "Loading…"));
	const search = h("input", {
		type: "search", class: "code", placeholder: "temperature > 30 && online", autocapitalize: "off", autocomplete: "off", spellcheck: "false", input: typed, change: begin,
	});
	const prefix = query.get("prefix"); // links that programs make
	search.value = query.get("where") ?? (prefix ? beginsWith(prefix) : "");
	/** An entry, id or version, with a "-" for the descending order, or "" for that of the ids. */
	let sort = query.get("sort") ?? "";
	const sums = numbers(cls, () => search.value.trim(), signal);
	const open = h("input", { "aria-label": "Id of an object to open", placeholder: "id", autocapitalize: "off", spellcheck: "false", required: true });
	/** Keys of entries that were seen, in the order of their columns. @type {string[]} */
	let keys = [];
	/** Entries that are numbers, as the first objects show. @type {Set<string>} */
	const numeric = new Set();
	/** How many objects were seen with an entry. @type {Map<string, number>} */
	const have = new Map();
	/** Rows by id, so that one that has not changed is not drawn again. @type {Map<string, Row>} */
	const known = new Map();
	/** What `wanted` loads; `from` is the cursor of its first page. */
	let asked = { where: search.value.trim(), sort, from: query.get("from") ?? "" };
	let place = { from: asked.from, row: Math.max(0, parseInt(query.get("row") ?? "")) || 0 }, arrived = false; // the first row that can be seen, once the table is there
	const progress = h("span", { "aria-live": "polite" });
	/** What the table shows, and what it will show when the first rows are there. */
	let source = load(), wanted = source;
	const list = longTable(`Objects of ${cls}`, columns(), { count: () => source.count(), more: () => source.more(), item: (i) => source.item(i), seen, key: (o) => o.object_id });
	address();
	const moved = soon(300, signal, address); // browsers refuse hundreds of changes of the address within seconds

	/** @param {number} first @param {number} end */
	function seen(first, end) {
		if (!arrived) return; // the list still shows its beginning
		source.seen?.(first, end);
		const top = source.place(list.top());
		if (source !== wanted || top.from === place.from && top.row === place.row) return;
		place = top;
		moved();
	}

	/** The columns. In a small window, those by which the objects are sorted and selected come first. */
	function columns() {
		const order = sort.replace("-", ""), named = search.value.split(/[^\w.:-]+/);
		const late = (/** @type {string} */ key) => (key === order ? 1 : named.includes(key) ? 2 : key === "version" ? 4 : 3);
		/** @param {string} name @param {string} key @returns {Pick<import("./rows.js").Column<Row>, "name" | "sorted" | "sort">} */
		const head = (name, key) => {
			const usual = about.partitions > 1 ? "" : "id"; // the partitions are listed one after the other
			const now = sort || usual;
			return {
				name, sorted: now === key ? "ascending" : now === `-${key}` ? "descending" : "none", sort: () => {
					const next = now === key ? `-${key}` : now === `-${key}` ? "" : key;
					sort = next === usual ? "" : next;
					begin();
				},
			};
		};
		/** @type {import("./rows.js").Column<Row>[]} */
		const first = [
			{ ...head("Object", "id"), width: 190, cell: (o) => h("a", { href: at`#/classes/${cls}/${o.object_id}` }, o.object_id) },
			{ ...head("Version", "version"), width: 92, late: late("version"), cell: (o) => o.version },
		];
		return first.concat(keys.map((key) => ({ ...head(key, key), late: late(key), cell: (o) => shown(o.entries.find((e) => e.key === key)) })));
	}

	/** @returns {Source} */
	function load() {
		const { where, sort, from } = asked, all = at`/api/class/${cls}/_/objects?`;
		let own = new AbortController(); // ends what the user does not wait for any longer
		const now = () => AbortSignal.any([signal, own.signal]);
		let probed = false;
		const rowsFrom = full(pageSize, async (cursor, limit) => {
			const params = new URLSearchParams({ values: "120", limit: String(limit), ...where && { where }, ...sort && { sort }, ...cursor && { cursor } });
			/** @type {{objects: Row[], next_cursor?: string}} */
			const got = await get(all + params, now());
			if (known.size > 20000) known.clear();
			return {
				next: got.next_cursor, rows: got.objects.map((row) => {
					const old = known.get(row.object_id);
					if (old?.version === row.version) return old;
					known.set(row.object_id, row);
					for (const e of row.entries) {
						const n = have.get(e.key) ?? 0;
						if (n === 0 && keys.length >= columnsMax) continue; // each object can have keys of its own
						if (!old || n === 0) have.set(e.key, n + 1);
						if (n < 50 && !numeric.has(e.key) && e.size < 30 && kindOf(textOf(bytesOf(e.data)) ?? "") === "number") numeric.add(e.key);
					}
					return row;
				}),
			};
		});
		const loaded = pages(pageSize, (cursor, some) => (some ? patiently(rowsFrom(cursor, some)) : rowsFrom(cursor)),
			(error) => { if (mine === wanted && !signal.aborted) changed(error); }, {
				begin: from, ...!where && !sort && !from && {
					first: arrived ? 0 : place.row,
					total: async () => {
						// A platform that cannot skip objects, or must look whether the user may see each of them, refuses that or has one.
						// It would also take long to count them.
						probed ||= (await get(`${all}limit=1&skip=${2 ** 52}`, signal)).objects.length === 0;
						return probed ? (await get(`${all}count=true`, signal)).groups[0].count : undefined;
					},
					row: async (cursor) => (await get(`${all}limit=1&row=true&cursor=${cursor}`, now())).row,
					moved: (rows) => { if (mine === source) list.drawAfter(rows); },
					at: async (row) => (await get(`${all}limit=1&skip=${row - 1}`, now())).next_cursor,
				},
			});
		const mine = { ...loaded, stop: () => { own.abort(); own = new AbortController(); } };
		return mine;
	}

	/** Says that a search goes on if it takes long, and offers to end it. @template T @param {Promise<T>} search */
	async function patiently(search) {
		const told = setTimeout(() => {
			list.element.classList.toggle("old", source !== wanted); // the rows are those of the last condition
			put(progress, badge("searching", "busy"), " ", button("Stop", () => wanted.stop(), { class: "quiet" }), " ");
		}, 300);
		try {
			return await search;
		} finally {
			clearTimeout(told);
			put(progress);
		}
	}

	/** Writes what is asked for into the address and the command. */
	function address() {
		if (signal.aborted) return; // it is that of another page
		const { where, sort } = asked;
		const params = new URLSearchParams({ ...where && { where }, ...sort && { sort }, ...place.from && { from: place.from }, ...place.row && { row: String(place.row) } });
		keepFilter(at`#/classes/${cls}`, params);
		put(same, command(oaas("object list", [cls], where && `--where ${quoted(where)}`, sort && `--sort ${quoted(sort)}`)));
	}

	let pause = 0;
	function typed() {
		clearTimeout(pause);
		pause = setTimeout(begin, 300);
	}

	/** Loads the list anew if another one is asked for. */
	function begin() {
		clearTimeout(pause);
		const where = search.value.trim();
		if (!signal.aborted && (where !== asked.where || sort !== asked.sort)) restart(where);
	}

	/** @param {string} where */
	function restart(where) {
		asked = { where, sort, from: "" };
		place = { from: "", row: 0 };
		counted = "";
		counter?.abort();
		stopped = false;
		address();
		wanted.stop();
		wanted = load();
		list.setColumns(columns());
		list.element.scrollTop = 0;
		sums.refresh(true);
	}

	let retry = 0; // until the platform can answer
	let refused = false, stopped = false, counted = ""; // how many objects there are, if the user has asked for that
	/** Ends the count that runs. @type {AbortController | null} */
	let counter = null;
	/** Counts the objects that match. */
	async function countAll() {
		const { where, sort } = asked, own = counter = new AbortController(), key = sort.replace(/^-/, "");
		const sorted = !/^(id|version|)$/.test(key) && hasOrder(key, about.entries?.find((e) => e.key === key)?.type);
		const listed = sorted && where ? `(${where}\n) && ${sorted}` : sorted || where; // the condition may end with a comment
		changed();
		try {
			const { groups } = await get(at`/api/class/${cls}/_/objects?count=true&where=${listed}`, AbortSignal.any([signal, own.signal]));
			if (counter === own) counted = `${count(groups[0]?.count ?? 0, "object")}${sorted ? ` with ${key}` : ""}${where && " matched"} at ${when(new Date())}`;
		} finally {
			if (counter === own) counter = null;
			if (where === asked.where) changed();
		}
	}
	let hinted = { where: "", place: h("div") };
	/** Returns the place of the hints for a condition. They are read once. @param {string} where */
	function hintsFor(where) {
		if (hinted.where !== where) {
			const { place } = hinted = { where, place: h("div") };
			hints(cls, where, signal).then((all) => put(place, all.map((text) => h("p", { class: "calm" }, text))), () => {}); // they are only hints
		}
		return hinted.place;
	}
	/** @param {unknown} [error] */
	function changed(error) {
		if (/** @type {Error} */ (error)?.name === "AbortError") [stopped, error] = [true, undefined];
		if (!error && !arrived && place.row < wanted.count() && !wanted.item(place.row)) return; // the first rows to be shown come later
		const { where, sort, from } = asked, first = from && button("Go to the first object", () => restart(where));
		refused = error instanceof Failure && error.status === 400;
		search.setAttribute("aria-invalid", String(refused));
		live.hidden = refused || stopped; // no change comes into the rows
		list.element.classList.toggle("old", Boolean(error)); // the rows are those of the last condition
		const word = /^[\w.:-]+$/.test(where) && button(`Find ids that begin with ${where}`, () => { search.value = beginsWith(where); begin(); });
		if (error) {
			list.element.hidden = source.count() === 0;
			put(total);
			clearTimeout(retry);
			const passes = !(error instanceof Failure) || error.status === 0 || error.status >= 500; // such as a lost connection, or an index that is being built
			if (passes) retry = setTimeout(refresh, 3000);
			const unknown = refused && / have no entry /.test(/** @type {Failure} */ (error).message);
			return put(notice, refused ? refusal(where, /** @type {Failure} */ (error)) : problem(error),
				unknown && keys.length > 0 && h("p", { class: "calm" }, `The objects have the entries ${keys.join(", ")}.`),
				refused && (first || word));
		}
		source = wanted;
		const fresh = [...have.keys()].filter((key) => !keys.includes(key));
		if (fresh.length > 0 && keys.length < columnsMax) {
			// those with an index first, as the package file names them
			const indexed = about.entries?.filter((e) => e.index).map((e) => e.key) ?? [], place = (/** @type {string} */ key) => (indexed.indexOf(key) + 1 || Infinity);
			fresh.sort((a, b) => (place(a) === place(b) ? (have.get(b) ?? 0) - (have.get(a) ?? 0) : place(a) - place(b)));
			keys = keys.concat(fresh).slice(0, columnsMax);
			list.setColumns(columns());
		}
		sums.offer(keys.filter((key) => numeric.has(key)), keys);
		const entries = keys.length > 0 ? keys : about.entries?.map((e) => e.key) ?? [];
		const n = source.count(), key = sort.replace(/^-/, "");
		put(notice, n === 0 && (where || sort ? [h("p", { class: "calm" }, stopped ? "Nothing was found before the search was stopped." : where ? `No object matches.${entries.length > 0 ? ` The objects have the entries ${entries.join(", ")}.` : ""}` : `No object has ${key}.`), word]
			: empty("There are no objects yet. An object exists from its first change on:", oaas("object set", [cls, "a1", "note=hello"]))),
		where && !stopped && (n === 0 || comparesNames(where)) && hintsFor(where));
		list.element.hidden = n === 0;
		const counting = source.more() && (counter ? [" ", badge("counting", "busy"), " ", button("Stop", () => counter?.abort(), { class: "quiet" })] : button("Count", countAll, { class: "quiet" }));
		const rows = source.more() ? Math.max(0, n - 1) : n, partly = source.more() && rows % pageSize > 0;
		const known = source.measured() && (rows > 0 || !source.more() || counted);
		put(total, known && (source.more() && counted ? [counted] : [`${source.more() && !partly ? "more than " : ""}${count(rows, "object")}${partly ? " so far" : ""}`, sort && !/^-?(id|version)$/.test(sort) && ` with ${key}`,
			first && " from here "]), source.measured() && counting, first, stopped && button("Search again", searchAgain, { class: "quiet" }));
		if (arrived || place.row >= n && !source.measured()) return list.draw();
		arrived = true;
		list.go(place.row);
	}

	function searchAgain() {
		stopped = false;
		put(notice);
		put(total);
		wanted.refresh();
	}

	const refresh = () => { if (!signal.aborted && !refused && !stopped) wanted.refresh(); };
	const renew = () => { if (!signal.aborted && !refused && !stopped) wanted.renew(); };

	// Changes load the visible rows again, at most twice a second, however many there are.
	let lost = true; // what has changed before the stream begins is not in it
	void follow(at`/api/class/${cls}/events`, {
		signal, items: soon(500, signal, () => { renew(); sums.refresh(); }),
		state: (up, why) => {
			put(live, up ? badge("live", "good") : badge("not live", "bad"));
			if (why?.code === "NO_CLASS") put(notice, problem(why)); // the class was deleted
			if (up && lost) {
				known.clear(); // a restart begins the versions of classes in memory anew
				refresh();
			}
			lost = !up;
		},
	});
	const bar = h("div", { class: "bar" }, field("Filter", search),
		h("form", { class: "go", submit: (/** @type {Event} */ e) => { e.preventDefault(); location.hash = at`#/classes/${cls}/${open.value.trim()}`; } },
			open, h("button", null, "Open")), h("p", { class: "state" }, live, " ", progress, total));
	return { element: h("div", null, bar, notice, list.element, sums.element), command: same, refresh, where: () => search.value.trim() };
}

/**
 * Returns the condition for the objects that a list has if it is sorted by an entry: those with a number, a text or a
 * boolean there. With the type of the entry, the platform can answer from its index.
 * @param {string} key
 * @param {string} [type]
 */
function hasOrder(key, type = "any") {
	const e = /^[a-z_]\w*$/.test(key) && !reserved.test(key) && key !== "entries" ? key : `entries[${JSON.stringify(key)}]`;
	/** @type {Record<string, string>} */
	const tests = { number: `${e} >= -${Number.MAX_VALUE}`, text: `${e} >= ""`, boolean: `${e} in [true, false]` };
	return tests[type] ?? `(${Object.values(tests).join(" || ")})`;
}

/** @param {string} prefix */
const beginsWith = (prefix) => `id.startsWith(${JSON.stringify(prefix)})`;

/**
 * Says why a condition was refused, and marks the place that the platform names.
 * @param {string} where
 * @param {Failure} error
 */
function refusal(where, error) {
	const place = /(\d+):(\d+): /.exec(error.message);
	if (!place || !where) return problem(error);
	const letters = [...where], at = Number(place[2]) - 1;
	const word = /^(\w+|"[^"]*"?|'[^']*'?|\W)/su.exec(letters.slice(at).join(""))?.[0] ?? " ";
	const comma = /\d,\d/.test(where) && ". A number has a point: 28.5";
	return h("div", { class: "problem" }, h("code", null, letters.slice(0, at).join(""), h("mark", null, word), letters.slice(at + [...word].length).join("")),
		h("p", null, error.message.slice(place.index + place[0].length), comma));
}

/**
 * Shows the beginning of a value.
 * @param {Entry | undefined} e
 */
export function shown(e) {
	if (!e) return "";
	const text = textOf(bytesOf(e.data), e.data !== "");
	if (text === null || e.type !== 0) return h("span", { class: "calm" }, e.type ? "CRDT map" : size(e.size));
	return text || h("span", { class: "calm" }, '""'); // unlike none
}
