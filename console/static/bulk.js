// Calls of all objects that match a condition: how far they have come, and which of them failed.

import { at, every, get, inTurn } from "./api.js";
import { cancelButton } from "./call.js";
import { badge, button, command, h, put, renew, section, table } from "./dom.js";
import { reason } from "./logs.js";
import { unlessQuiet } from "./quiet.js";
import { count, oaas, when } from "./text.js";

/**
 * @typedef {{id: string, method: string, status: string, created: string, where: string,
 *   calls: {matching: number, made: number, succeeded: number, failed: number, cancelled: number}}} Bulk
 */

/**
 * A section with these calls of some classes. It is hidden while there are none.
 * @param {() => string[] | Promise<string[]>} classes
 * @param {number} ms time between two looks
 * @param {AbortSignal} signal
 * @param {string} [own] the class, if the page is that of a class
 */
export function bulkCalls(classes, ms, signal, own) {
	const same = h("div"), list = h("div"), failures = h("div", { "aria-live": "polite" });
	const element = section(["Calls of all objects that match", same], list, failures);
	element.hidden = true;
	let chosen = ""; // the call whose failures are shown
	/** How many calls have not ended, by the id of the whole. @type {Map<string, number>} */
	const left = new Map();
	const ask = unlessQuiet(async (cls) => {
		/** @type {{calls: Bulk[]}} */
		const { calls } = await get(at`/api/class/${cls}/bulk-calls`, signal);
		return calls.map((call) => ({ cls, call }));
	}, (calls) => calls.length === 0);
	/** @type {() => Promise<void>} */
	const look = inTurn(async () => {
		const found = await Promise.all((await classes()).map((cls) => ask(cls).catch(() => []))); // such as without the right to read the class
		const all = found.flat().sort((a, b) => Date.parse(b.call.created) - Date.parse(a.call.created)).slice(0, 50);
		element.hidden = all.length === 0;
		renew(same, all.length > 0 && command(oaas("result", [own ?? all[0].cls])));
		renew(list, all.length > 0 && table("Calls of all objects that match", ["Started", "Method", "State", "Ended", "Failed", "Objects", ""], all.map(({ cls, call }) => {
			const n = call.calls, total = call.status === "pending" ? Math.max(n.matching, n.made) : n.made; // some no longer matched
			const path = at`/api/class/${cls}/_/results/${call.id}`;
			left.set(call.id, total - n.succeeded - n.failed - n.cancelled);
			return [
				when(call.created), own ? call.method : `${call.method} of ${cls}`,
				badge(call.status === "pending" ? "running" : call.status, call.status === "pending" ? "busy" : call.status === "succeeded" ? "good" : "bad"),
				`${(n.succeeded + n.failed + n.cancelled).toLocaleString("en")} of ${total.toLocaleString("en")}`,
				n.failed > 0 ? button(`${count(n.failed, "call")}…`, () => showFailures(path, cls, call), { class: "quiet", "aria-label": `${count(n.failed, "call")} of ${call.id} failed: show them` }) : 0,
				h("code", null, call.where),
				call.status === "pending" && cancelButton(cls, call, () => `${count(left.get(call.id) ?? 0, "call")} will not run.`, look),
			];
		})));
	});

	/** @param {string} path @param {string} cls @param {Bulk} bulk */
	async function showFailures(path, cls, bulk) {
		chosen = path;
		/** @type {{calls: {object: string, error?: {message: string}}[], next_cursor?: string}} */
		const { calls, next_cursor: more } = await get(`${path}/calls?status=failed&limit=100`, signal);
		if (chosen !== path) return;
		put(failures, h("h3", null, `Failed calls of ${bulk.method}, ${when(bulk.created)}`), table("Failed calls", ["Object", "Reason"], calls.map((c) => [
			h("a", { href: at`#/classes/${cls}/${c.object}` }, c.object), h("span", { class: "wrap" }, c.error && reason(c.error.message)),
		])), more && h("p", { class: "calm" }, `The first ${calls.length}.`));
		failures.scrollIntoView({ block: "nearest" });
	}
	void look().catch(() => {}); // the next look may succeed
	void every(ms, signal, look);
	return { element, look };
}
