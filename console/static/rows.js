// A table for lists of any length: only the rows that can be seen are in the document, so that a
// million of them, or a thousand new ones a second, cost as much as fifty.

import { h, put } from "./dom.js";

/** Windows in which rows are higher, for thumbs, and columns narrower: as in style.css. */
export const small = matchMedia("(max-width: 860px)");
const heightIn = (/** @type {boolean} */ small) => (small ? 40 : 32); // of a row in pixels, as in style.css
const rowHeight = () => heightIn(small.matches);
const spare = 8; // rows above and below those that can be seen
/** Pixels of a list. Browsers have no higher elements than 17 million, and than 33 million pixels of the screen. */
const tallest = () => 30_000_000 / Math.max(2, devicePixelRatio);
const edge = 100_000; // in pixels

/**
 * @template T
 * @typedef {{name: string, width?: number, small?: number, late?: number, cell: (item: T) => import("./dom.js").Child | import("./dom.js").Child[],
 *   sorted?: "ascending" | "descending" | "none", sort?: () => void}} Column
 * The width is in pixels, and `small` that in small windows; columns without one share what is left. In
 * small windows, columns with a higher `late` come later. `sort` is called for a click on the name.
 */

/**
 * @template T
 * @typedef {object} Source
 * @property {() => number} count
 * @property {() => boolean} [more] reports whether there may be further rows, whose number is unknown
 * @property {(i: number) => T | undefined} item is undefined for a row that is still to be loaded
 * @property {(from: number, to: number) => void} [seen] is called with the rows that can be seen
 * @property {(item: T) => unknown} [key] tells items apart, so that the focus goes with them when others come and go
 */

/**
 * Makes a table. `draw` shows what has changed, at most once a frame. With `tail`, the table stays at
 * its end while new rows come, unless the user has scrolled away from it.
 * @template T
 * @param {string} label
 * @param {Column<T>[]} columns
 * @param {Source<T>} source
 * @param {{tail?: boolean}} [o]
 */
export function longTable(label, columns, source, o = {}) {
	/** Rows in the document by their number, with the item that they show. @type {Map<number, {row: HTMLTableRowElement, item: T | undefined}>} */
	const shown = new Map();
	const gap = () => h("tbody", { "aria-hidden": "true" }, h("tr", null, h("td")));
	/** @param {HTMLElement} gap @param {number} pixels */
	const heightOf = (gap, pixels) => { gap.getElementsByTagName("td")[0].style.height = `${pixels}px`; };
	const above = gap(), below = gap(), body = h("tbody"), widths = h("colgroup"), titles = h("tr", { "aria-rowindex": "1" });
	const table = h("table", null, widths, h("thead", null, titles), above, body, below);
	/** The columns as they were given, and whether they are shown for a small window. */
	let given = columns, forSmall = false;
	const element = h("div", { class: "long scroll", role: "group", "aria-label": label, tabindex: 0, scroll, keydown: move, focusin: stops }, table);
	let asked = false, atEnd = true, come = 0; // rows that have come before the others since the last frame, less those that have gone
	let wish = 0; // the row to scroll to
	/** The cell that a key has led to, until its row is loaded. @type {{row: number, column: number} | null} */
	let sought = null;
	/**
	 * A list that is higher than an element can be is `surplus` pixels higher than the scroll bar says. Its rows are `shift`
	 * pixels further down: the more, the further the bar is. Small steps leave that as it is, so rows do not jump.
	 */
	let shift = 0, bar = 0, far = false, rest = 0;
	const surplus = () => Math.max(0, source.count() * rowHeight() - tallest());
	/** Pixels of the bar in which the surplus is distributed. Near both ends there is none. */
	const middle = () => tallest() - element.clientHeight - 2 * edge;

	function scroll() {
		const top = element.scrollTop, more = surplus();
		far ||= Math.abs(top - bar) > 5 * element.clientHeight; // somebody pulls the bar, or goes to an end
		if (far || more === 0) shift = Math.round(more * Math.max(0, Math.min(1, (top - edge) / middle())));
		bar = top;
		clearTimeout(rest);
		// If the bar has moved meanwhile, its event is yet to come, and `shift` is that of the old place.
		if (more > 0) rest = setTimeout(() => { if (element.scrollTop === bar) to(place()); }, 200);
		atEnd = top + element.clientHeight >= element.scrollHeight - rowHeight();
		draw();
	}

	/** Returns where the window is in the list, in pixels. */
	const place = () => element.scrollTop + shift;

	/** Scrolls to a place. @param {number} pixels */
	function to(pixels) {
		const more = surplus();
		shift = Math.round(Math.max(0, Math.min(more, (pixels - edge) * more / (middle() + more))));
		element.scrollTop = pixels - shift;
		[bar, far] = [element.scrollTop, false];
	}

	/** Returns how many rows the window of the table has. */
	const fit = () => Math.ceil(element.clientHeight / rowHeight());

	/**
	 * Has the Tab key stop at one row of a list that scrolls: else it would lead through all of them, and
	 * never out of the table. The arrow keys lead from row to row.
	 */
	function stops() {
		const long = source.count() >= fit(), within = document.activeElement?.closest("tr"), top = Math.ceil(place() / rowHeight());
		const chosen = within?.parentElement === body ? within : shown.get(top)?.row;
		if (long) element.setAttribute("aria-description", "The arrow keys lead from row to row.");
		else element.removeAttribute("aria-description");
		for (const { row } of shown.values()) {
			for (const control of row.querySelectorAll(/** @type {"a"} */ ("a, button"))) {
				if (!control.closest(".editor")) control.tabIndex = !long || row === chosen ? 0 : -1;
			}
		}
	}

	/** Moves the focus to another row, in the same column if that has something to press. @param {KeyboardEvent} e */
	function move(e) {
		const from = /** @type {HTMLElement} */ (e.target), cell = from.closest("td"), page = fit() - 2;
		const step = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -source.count(), End: source.count() }[e.key];
		const old = [...shown].find(([, { row }]) => row === cell?.parentElement);
		if (!step || !cell || !old || from.closest(".editor") || e.altKey || e.ctrlKey || e.metaKey) return;
		e.preventDefault();
		const i = Math.max(0, Math.min(source.count() - 1, old[0] + step)), height = rowHeight();
		to(Math.min(i * height, Math.max(place(), (i + 2) * height - element.clientHeight))); // below the titles
		sought = { row: i, column: cell.cellIndex };
		element.focus({ preventScroll: true });
		now();
	}

	/** Gives the focus to the cell that is sought once its row is there, unless the user has gone elsewhere. */
	function arrive() {
		if (!sought) return;
		const found = document.activeElement === element ? shown.get(Math.min(sought.row, source.count() - 1)) : undefined;
		if (found && found.item === undefined) return;
		const controls = /** @type {"a"} */ ("a, button"), { column } = sought;
		sought = null;
		(found?.row.cells[column]?.querySelector(controls) ?? found?.row.querySelector(controls))?.focus({ preventScroll: true });
	}

	/** @param {Column<T>[]} list */
	function setColumns(list) {
		[given, forSmall] = [list, small.matches];
		columns = forSmall ? [...list].sort((a, b) => (a.late ?? 0) - (b.late ?? 0)) : list;
		const widthOf = (/** @type {Column<T>} */ c) => (forSmall ? c.small ?? (c.width && Math.min(c.width, 130)) : c.width);
		const focused = [...titles.cells].findIndex((cell) => cell.contains(document.activeElement));
		put(titles, columns.map((c) => h("th", { scope: "col", title: c.name, "aria-sort": c.sorted },
			c.sort ? h("button", { type: "button", click: c.sort }, c.name) : c.name)));
		titles.cells[focused]?.querySelector("button")?.focus();
		put(widths, columns.map((c) => {
			const col = h("col");
			const width = widthOf(c);
			if (width) col.style.width = `${width}px`;
			return col;
		}));
		table.style.minWidth = `${columns.reduce((sum, c) => sum + (widthOf(c) ?? (forSmall ? 100 : 160)), 0)}px`;
		shown.clear();
		body.replaceChildren();
		draw();
	}

	function draw() {
		if (asked) return;
		asked = true;
		requestAnimationFrame(() => { asked = false; if (element.isConnected) now(); });
	}

	function now() {
		if (forSmall !== small.matches) {
			if (!o.tail || !atEnd) wish = place() / heightIn(forSmall); // rows have another height now
			setColumns(given);
		}
		const count = source.count(), height = rowHeight();
		shift = Math.min(shift, surplus()); // the list can have become shorter
		if (come !== 0) {
			const top = place();
			heightOf(above, Math.max(0, parseFloat(above.getElementsByTagName("td")[0].style.height) + come * height));
			if (top > 0) to(Math.max(0, top + come * height));
			come = 0;
		}
		table.setAttribute("aria-rowcount", String(source.more?.() ? -1 : count + 1));
		element.style.height = `${Math.min(count + 1, 1000) * height + element.offsetHeight - element.clientHeight}px`;
		if (wish > 0) {
			heightOf(below, Math.min(count * height, tallest())); // else the place may not exist yet
			to(wish * height);
			wish = 0;
		}
		const stay = o.tail && atEnd;
		const first = Math.max(0, Math.min(stay ? count : Math.floor(place() / height), count - fit()) - spare);
		const last = Math.min(count, first + fit() + 2 * spare);
		source.seen?.(first, last);
		const focused = /** @type {HTMLElement | null} */ (document.activeElement);
		/** @param {number} i @param {T | undefined} item */
		const keyOf = (i, item) => (item && source.key ? source.key(item) : i);
		const before = [...shown], known = new Map(before.map(([i, row]) => [keyOf(i, row.item), row]));
		shown.clear();
		for (let i = first; i < last; i++) {
			const key = keyOf(i, source.item(i));
			shown.set(i, known.get(key) ?? { row: h("tr", null, columns.map(() => h("td"))), item: undefined });
			known.delete(key); // while a list changes, it can have an item twice
		}
		const used = new Set(shown.values());
		for (const [, old] of before) if (!used.has(old)) old.row.remove();
		let next = body.firstElementChild;
		for (const [i, now] of shown) {
			const item = source.item(i);
			if (now.item !== item || !now.row.isConnected) fill(now.row, item);
			now.item = item;
			now.row.ariaRowIndex = String(i + 2);
			if (now.row === next) next = next.nextElementSibling;
			else body.insertBefore(now.row, next);
		}
		if (focused !== document.activeElement && body.contains(focused)) focused?.focus({ preventScroll: true }); // its row has moved
		heightOf(above, Math.max(0, first * height - shift));
		heightOf(below, Math.max(0, (count - last) * height - surplus() + shift));
		if (stay) element.scrollTop = element.scrollHeight;
		arrive();
		stops();
	}

	/**
	 * @param {HTMLTableRowElement} row
	 * @param {T | undefined} item
	 */
	function fill(row, item) {
		columns.forEach((column, i) => {
			const cell = row.cells[i], content = item === undefined ? ["…"] : [column.cell(item)].flat();
			if (content.length === 1 && content[0] === cell.firstChild) return; // what is being edited stays
			const focused = cell.contains(document.activeElement);
			put(cell, ...content);
			if (focused) cell.querySelector(/** @type {"a"} */ ("a, button"))?.focus();
		});
	}

	new ResizeObserver(draw).observe(element);
	setColumns(columns);
	return {
		element, draw, setColumns,
		/** Returns the first row that can be seen. */
		top: () => Math.round(place() / rowHeight()),
		/** Draws the table, and scrolls to a row. @param {number} row */
		go(row) {
			wish = row;
			draw();
		},
		/** Draws the table after n rows have come before the others, or gone: who has scrolled goes on to see the same ones. @param {number} n */
		drawAfter(n) {
			come += n;
			draw();
		},
	};
}

/**
 * Shows a list that grows at its end, such as a log. It keeps the newest 10,000 items.
 * @template T
 * @param {string} label
 * @param {Column<T>[]} columns
 * @param {string} none what to say when there is nothing to show
 * @param {(last: T, next: T) => T | null} [join] returns one item for two, or null if they are apart
 */
export function tailTable(label, columns, none, join = () => null) {
	/** @type {T[]} */
	let all = [];
	/** @type {T[]} */
	let passed = [];
	/** @type {(item: T) => boolean} */
	let test = () => true;
	const t = longTable(label, columns, { count: () => passed.length, item: (i) => passed[i], key: (item) => item }, { tail: true });
	const nothing = h("p", { class: "calm" }), stalled = h("p", { class: "warning", hidden: true });
	let first = "Loading…"; // what stands there until something comes
	let unmatched = ""; // what stands there if nothing passes the filter
	function draw() {
		if (passed.length === 0) put(nothing, all.length > 0 ? unmatched || "Nothing matches the filter." : first);
		t.element.hidden = passed.length === 0;
		nothing.hidden = passed.length > 0;
		t.draw();
	}
	draw();
	return {
		element: h("div", null, t.element, nothing, stalled),
		/** @param {T[]} list */
		add(list) {
			for (const item of list) {
				const last = all.at(-1), joined = last && join(last, item);
				if (joined) {
					all.pop();
					if (passed.at(-1) === last) passed.pop();
				}
				all.push(joined || item);
				if (test(joined || item)) passed.push(joined || item);
			}
			if (all.length > 12000) {
				const before = passed.length;
				all = all.slice(-10000);
				passed = all.filter(test);
				t.drawAfter(passed.length - before);
			}
			draw();
		},
		clear() {
			all = [];
			passed = [];
			draw();
		},
		/**
		 * Says that nothing has come yet, if so, or why nothing comes. What has come before stays.
		 * @param {boolean} [_]
		 * @param {Error} [why]
		 */
		loaded(_, why) {
			first = why?.message ?? none;
			stalled.hidden = !why || all.length === 0;
			put(stalled, `Not live: ${first}`);
			draw();
		},
		/** @param {(item: T) => boolean} next @param {string} [otherwise] what to say if nothing passes */
		filter(next, otherwise = "") {
			[test, unmatched] = [next, otherwise];
			passed = all.filter(test);
			draw();
		},
	};
}

/**
 * Returns a loader of full pages for `pages`. The platform may answer with fewer rows than it was
 * asked for, when values are large or few objects match. `some` then gets those that have come so far.
 * @template T
 * @param {number} size rows of a page
 * @param {(cursor: string, limit: number) => Promise<{rows: T[], next?: string}>} load
 */
export const full = (size, load) => async (/** @type {string} */ cursor, /** @type {(rows: T[]) => void} */ some = () => {}) => {
	/** @type {T[]} */
	const rows = [];
	for (;;) {
		const got = await load(cursor, size - rows.length);
		rows.push(...got.rows);
		if (got.next === undefined || rows.length >= size) return { rows, next: got.next };
		cursor = got.next;
		some([...rows]);
	}
};

/**
 * Loads a long list page by page, as far as the user scrolls. Pages far from the visible ones are
 * dropped and loaded again when they are needed.
 * @template T
 * @param {number} size rows of a page
 * @param {(cursor: string, some?: (rows: T[]) => void) => Promise<{rows: T[], next?: string}>} load `some` is there if nothing is shown yet
 * @param {(error?: unknown) => void} changed is called when rows have come, or with the reason why not
 * @param {{begin?: string, first?: number, total?: () => Promise<number | undefined>, at?: (row: number) => Promise<string | undefined>,
 *   row?: (cursor: string) => Promise<number | undefined>, moved?: (rows: number) => void}} [o]
 *   `begin` is the cursor of the first page, and `first` the row that is shown first. With `total`, the number of all
 *   rows, and `at`, the cursor of any of them, the list has its whole length at once, and the user can scroll anywhere.
 *   `row` returns the row at which a cursor is; it and `total` may not know it. `moved` is called when the visible rows
 *   have moved, because others have come or gone before them.
 * @returns {Source<T> & {refresh: () => void, renew: () => void, more: () => boolean, measured: () => boolean, place: (row: number) => {from: string, row: number}}}
 */
export function pages(size, load, changed, o = {}) {
	const begin = o.begin ?? "";
	/** Pages by their number; all but the first and the last one are full. @type {Map<number, {cursor?: string, rows?: T[], part?: boolean, last?: boolean, stale: boolean}>} */
	const list = new Map([[0, { cursor: begin, stale: true }]]);
	let head = size; // rows of the first page: fewer if rows have come or gone before the ones that can be seen
	const start = (/** @type {number} */ page) => (page === 0 ? 0 : head + (page - 1) * size);
	const pageOf = (/** @type {number} */ row) => Math.ceil((row + 1 - head) / size);
	/** How many rows there are, as far as is known, and whether that is all. */
	let length = 0, all = false;
	let from = o.first ?? 0, to = from, busy = false, failed = false;
	let anywhere = Boolean(o.total), measured = !anywhere;
	let asked = -Infinity, counting = false; // when the number of rows was asked for, and whether it soon will be

	/** When the last page was asked for, until when the platform has a rest, and whether rows have changed meanwhile. */
	let begun = 0, rest = 0, again = false, due = false;

	/**
	 * Reads how many rows there are, and where the visible ones are among them: if not at once, then two seconds after
	 * the last time. @param {boolean} [now]
	 */
	async function measure(now) {
		const wait = asked + 2000 - performance.now();
		if (!anywhere || counting && !now) return;
		if (wait > 0 && !now) {
			counting = true;
			return void setTimeout(() => { counting = false; void measure(); }, wait);
		}
		asked = performance.now();
		const seen = pageOf(from), cursor = seen > 0 && list.get(seen)?.rows && list.get(seen)?.cursor;
		const [total, row] = await Promise.all([o.total?.(), cursor ? o.row?.(cursor) : undefined].map((number) => number?.catch(() => undefined)));
		if (total !== undefined) [length, all] = [total, true];
		else if (!measured) anywhere = false;
		measured = true;
		if (row === undefined) {
			if (total !== undefined) align();
		} else if (seen === pageOf(from) && list.get(seen)?.cursor === cursor) move(seen, row);
		changed();
	}

	/** Gives a page, and those after it, the rows at which they are now. @param {number} page @param {number} row */
	function move(page, row) {
		const by = row - start(page);
		if (by === 0) return;
		head = (row + size - 1) % size + 1;
		const after = [...list].filter(([i, p]) => i >= page && p.cursor !== undefined), first = pageOf(row);
		list.clear();
		list.set(0, { cursor: begin, stale: true });
		for (const [i, p] of after) list.set(i - page + first, p);
		from += by;
		to += by;
		o.moved?.(by);
	}

	/**
	 * Has pages begin at their rows again, if the platform does not say where they are. They keep their first row
	 * while others come and go before them, until the last one ends before or after the list does.
	 */
	function align() {
		const moved = [...list].some(([i, { rows, part, last, stale }]) => {
			if (i === 0 || !rows || part || stale) return false;
			const end = start(i) + rows.length;
			return last ? end !== length : end >= length;
		});
		if (!moved) return;
		for (const [i, page] of list) if (i > 0) Object.assign(page, { cursor: undefined, stale: true });
		void work();
	}

	/** Loads what is missing among the visible pages and the next one, one after the other. */
	async function work() {
		if (busy) return;
		busy = true;
		try {
			if (!measured && from > 0) await measure(true);
			for (let at = wanted(); at >= 0; at = wanted()) {
				begun = performance.now();
				const page = list.get(at) ?? { stale: true };
				list.set(at, page);
				page.stale = false;
				page.cursor ??= await o.at?.(start(at));
				if (page.cursor === undefined) { // the list has become shorter
					list.delete(at);
					await measure(true);
					length = Math.min(length, start(at));
					changed();
					continue;
				}
				// What is there stays until all has come.
				const got = await load(page.cursor, page.rows && !page.part ? undefined : (rows) => {
					if (rows.length === 0) return;
					Object.assign(page, { rows, part: true });
					length = Math.max(length, start(at) + rows.length);
					changed();
				});
				const now = [...list].find(([, p]) => p === page)?.[0];
				if (now === undefined) continue; // the rows have moved meanwhile
				at = now;
				const room = start(at + 1) - start(at), rows = got.rows.slice(0, room);
				const next = got.rows.length > room ? await o.at?.(start(at + 1)) : got.next;
				const end = start(at) + rows.length;
				Object.assign(page, { rows, part: false, last: next === undefined });
				if (next === undefined) {
					[length, all, measured] = [end, true, true];
					for (const i of list.keys()) if (i > at) list.delete(i);
				} else {
					if (length <= end) [length, all] = [end, false];
					const after = list.get(at + 1);
					if (after?.cursor !== next) list.set(at + 1, { ...after, cursor: next, stale: true });
				}
				for (const [i, p] of list) if (Math.abs(i - at) > 30) p.rows = undefined;
				changed();
				if (next !== undefined || at > 0) void measure(); // which can take longer than the rows
			}
		} catch (error) {
			failed = true;
			changed(error);
		} finally {
			busy = false;
			rest = performance.now() + 4 * (performance.now() - begun);
			if (again) later();
		}
	}

	function refresh() {
		failed = again = false;
		for (const page of list.values()) page.stale = true;
		void work();
	}

	/** Loads the visible rows again when the platform has had a rest. */
	function later() {
		if (due) return;
		due = true;
		setTimeout(() => { due = false; refresh(); }, Math.max(0, rest - performance.now()));
	}

	function wanted() {
		const last = pageOf(Math.max(0, Math.min(to + size / 2, all ? length - 1 : length))); // half a page ahead
		for (let i = Math.min(pageOf(from), last); i <= last; i++) {
			const page = list.get(i);
			if (!page || page.stale || !page.rows) return i;
		}
		return -1;
	}

	void work();
	return {
		count: () => length + (!all && length > 0 ? 1 : 0),
		item: (i) => list.get(pageOf(i))?.rows?.[i - start(pageOf(i))],
		seen(first, end) {
			[from, to] = [first, end];
			if (!failed) void work();
		},
		more: () => !all,
		/** Reports whether the list has its whole length, if that can be known. */
		measured: () => measured,
		/** Returns where a row is: the cursor at which a list can begin, and the number of the row from there on. */
		place: (row) => (anywhere ? { from: begin, row } : { from: list.get(pageOf(row))?.cursor ?? "", row: row - start(pageOf(row)) }),
		/** Loads the visible rows again, also after a failure. */
		refresh,
		/** Does that for changes: the longer it takes, the less often. */
		renew() {
			if (busy) again = true;
			else later();
		},
	};
}
