// Rates and times of calls.

import { at, every, get, has } from "./api.js";

/**
 * The calls of a method since the process of its grid began. Times are in milliseconds.
 * @typedef {{method: string, calls: number, failures: number, running: number, median_ms: number, p95_ms: number}} Stats
 */

/**
 * Returns the statistics of the methods of a class that have been called, none if the server has none.
 * @param {string} cls
 * @param {AbortSignal} signal
 * @returns {Promise<Stats[]>}
 */
export async function callStats(cls, signal) {
	return has("GET /api/class/{cls}/call-stats") ? (await get(at`/api/class/${cls}/call-stats`, signal)).methods : [];
}

/**
 * Calls `show` every few seconds with the statistics of the methods of a class, by name. `rate` is the
 * number of calls per second since the last look. It is not called before the first call of a method.
 * @param {string} cls
 * @param {AbortSignal} signal
 * @param {(speeds: Map<string, Stats & {rate: number | null}>) => void} show
 */
export function speeds(cls, signal, show) {
	/** @type {Map<string, number>} */
	let before = new Map();
	let then = 0;
	const look = async () => {
		const all = await callStats(cls, signal), now = performance.now();
		if (all.length === 0) return;
		show(new Map(all.map((s) => [s.method, {
			...s, rate: then && s.calls >= (before.get(s.method) ?? Infinity) ? (s.calls - (before.get(s.method) ?? 0)) / ((now - then) / 1000) : null, // a restart begins anew
		}])));
		before = new Map(all.map((s) => [s.method, s.calls]));
		then = now;
	};
	look().catch(() => {}); // the next look may succeed
	void every(5000, signal, look);
}
