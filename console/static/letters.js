// Dead letters: events that could not be delivered, to send again or to drop.

import { Failure, at, get, has, may, post } from "./api.js";
import { button, command, confirmed, h, renew, say, whole } from "./dom.js";
import { firstLine, objectLink, reason } from "./logs.js";
import { unlessQuiet } from "./quiet.js";
import { full, longTable, pages } from "./rows.js";
import { count, oaas, when } from "./text.js";

/**
 * @typedef {{seq: number, type: string, class: string, partition: number, object: string, key?: string, method?: string, reason: string,
 *   dead_time: string, attempts: number, target: {class?: string, object?: string, method?: string, sink?: string}}} Letter
 * The dead letters of a class: how many there are, and why one of them is there.
 * @typedef {{cls: string, partitions: number, total: number, why: string}} Dead
 */

/**
 * Returns the classes with events that could not be delivered.
 * @param {AbortSignal} [signal]
 * @returns {Promise<Dead[]>}
 */
export async function deadLetters(signal) {
	if (!has("GET /api/class/{cls}/{pid}/dead-letters")) return [];
	/** @type {{classes: {name: string, partitions: number}[]}} */
	const { classes } = await get("/api/class", signal);
	const lists = await Promise.all(classes.filter((c) => may("developer", c.name.split(".")[0])).map(async ({ name: cls, partitions }) => {
		const { dead_letters: [first], total = 1 } = await firstOf(cls);
		return first && { cls, partitions, total, why: reason(first.reason) };
	}));
	return lists.filter(Boolean);
}

const firstOf = unlessQuiet(async (cls) => {
	/** @type {{dead_letters: Letter[], total?: number}} */
	const none = { dead_letters: [] };
	try {
		return /** @type {typeof none} */ (await get(at`/api/class/${cls}/_/dead-letters?limit=1`));
	} catch (error) {
		if (error instanceof Failure && error.code === "NO_CLASS") return none; // deleted meanwhile
		throw error;
	}
}, (found) => found.dead_letters.length === 0);

/**
 * The dead letters of a class, with buttons for all of them. `show` tells how many there are now.
 * @param {Dead} dead
 * @param {() => unknown} again looks for all dead letters
 * @param {AbortSignal} signal
 */
export function lettersOf({ cls, partitions }, again, signal) {
	let total = 0;
	const events = () => count(total, "event"), buttons = h("div", { class: "bar" }), notice = h("div");
	// Letters are numbered in each partition: a cursor is a partition and the number of its last letter.
	const source = pages(100, full(100, async (cursor, limit) => {
		const [partition, after] = cursor.split(" ").map(Number);
		/** @type {{dead_letters: Letter[]}} */
		const { dead_letters: rows } = await get(at`/api/class/${cls}/${partition}/dead-letters?after=${after}&limit=${limit}`, signal);
		const last = rows.at(-1);
		return { rows, next: last ? `${partition} ${last.seq}` : partition + 1 < partitions ? `${partition + 1} 0` : undefined };
	}), (error) => {
		if (signal.aborted) return;
		renew(notice, error ? h("p", { class: "warning" }, /** @type {Error} */ (error).message) : null);
		list.draw();
	}, { begin: "0 0" });
	/** @type {import("./rows.js").Column<Letter>[]} */
	const columns = [
		{ name: "Of", width: 110, small: 96, cell: (l) => h("a", { href: at`#/classes/${cls}/${l.object}` }, l.object) },
		{ name: "Event", width: 140, late: 1, cell: (l) => `${l.type.replace(/^oaas\.(entry\.|method\.|object\.)?/, "")} ${l.key ?? l.method ?? ""}` },
		{ name: "To", width: 190, late: 1, cell: (l) => l.target.sink ?? objectLink(l.target.class ?? cls, l.target.object || l.object, l.target.method) },
		{ name: "Given up", width: 116, late: 1, cell: (l) => h("time", { datetime: l.dead_time, title: l.dead_time }, when(l.dead_time)) },
		{ name: "Attempts", width: 92, late: 1, cell: (l) => l.attempts },
		{ name: "Reason", small: 152, cell: (l) => whole(l.reason, "", firstLine(reason(l.reason))) },
		{
			name: "Again", width: 112, small: 108, cell: (l) => button("Send again", async () => {
				await post("POST", at`/api/class/${cls}/${l.partition}/dead-letters/replay`, { seqs: [l.seq] });
				say("The event will be delivered again");
				await again();
			}, { class: "quiet", "aria-label": `Send again event ${l.seq} of ${l.object}` }),
		},
	];
	const list = longTable(`Dead letters of ${cls}`, columns, source);

	/** Returns the numbers of the letters, page by page. It goes on when the user leaves, so that dropping does. */
	async function* all() {
		for (let partition = 0, after = 0; partition < partitions;) {
			/** @type {{dead_letters: Letter[]}} */
			const { dead_letters: rows } = await get(at`/api/class/${cls}/${partition}/dead-letters?after=${after}&limit=1000`);
			const seqs = rows.map((l) => l.seq);
			yield { partition, seqs };
			after = seqs.at(-1) ?? 0;
			if (seqs.length === 0) partition++;
		}
	}

	/** Returns the letters that are there, each as its partition and its number. */
	async function numbers() {
		const found = new Set();
		for await (const { partition, seqs } of all()) {
			signal.throwIfAborted();
			for (const seq of seqs) found.add(`${partition} ${seq}`);
		}
		return found;
	}
	return {
		element: h("div", null, h("h3", null, cls), buttons, command(oaas("trigger replay", [cls], "--all")), notice, list.element),
		/** @param {number} now */
		show(now) {
			total = now;
			renew(buttons,
				button(`Send ${events()} again`, async () => {
					const { count: n } = await post("POST", at`/api/class/${cls}/_/dead-letters/replay`, { all: true });
					say(`${count(n, "event")} will be delivered again`);
					await again();
				}),
				button(`Drop ${events()}…`, async () => {
					const counted = await numbers();
					if (counted.size === 0) return again();
					if (!await confirmed({
						title: `Drop the dead letters of ${cls}?`, verb: "Drop them", word: cls,
						text: `${count(counted.size, "event")} will be deleted and never delivered. This cannot be undone.`,
					})) return;
					let n = 0;
					// Others may have dropped some meanwhile, for which the platform would refuse all.
					for await (const { partition, seqs: there } of all()) {
						const seqs = there.filter((seq) => counted.has(`${partition} ${seq}`));
						if (seqs.length > 0) n += (await post("POST", at`/api/class/${cls}/${partition}/dead-letters/drop`, { seqs })).count;
					}
					say(`${count(n, "event")} dropped`);
					await again();
				}, { class: "danger" }));
			source.refresh();
		},
	};
}
