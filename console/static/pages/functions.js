// The functions with the state of their instances.

import { at, every, get, has } from "../api.js";
import { badge, empty, h, head, renew, table } from "../dom.js";
import { count } from "../text.js";
import { list } from "./runs.js";

/**
 * @typedef {{name: string, package: string, version?: string, runtime: string, contract: string, source?: string, url?: string, state: string,
 *   revision?: string, build?: string, instances: number, starting: number, queued: number, in_flight: number, cold_starts: number, crashes: number,
 *   failure?: string, methods: {class: string, method: string, stateless: boolean, readonly: boolean, access: string}[]}} Fn
 */

/**
 * The state of a function. An idle one is at zero: its next call starts it.
 * @param {Fn} f
 */
export const stateOf = (f) => badge(f.state === "idle" ? "asleep" : f.state,
	/** @type {Record<string, "good" | "busy" | "bad">} */ ({ ready: "good", starting: "busy", failing: "bad" })[f.state] ?? "calm");

/** @param {import("../app.js").Place} place */
export async function page(place) {
	return has("GET /api/v1/local/functions") ? local(place) : list(place);
}

/** The functions of this machine. @param {import("../app.js").Place} place */
async function local({ signal }) {
	const place = h("div");
	const look = async () => {
		/** @type {Fn[]} */
		const functions = await get("/api/v1/local/functions", signal);
		renew(place, functions.length === 0 ? empty("No function is deployed. Make a project and deploy it:", "oaas func create hello -t go", "oaas func deploy hello")
			: table("Functions", ["Function", "State", "Instances", "Running", "Waiting", "Cold starts", "Crashes", "Runtime", "Methods"], functions.map((f) => [
				h("a", { href: at`#/functions/${f.name}` }, f.name), stateOf(f), f.starting ? `${f.instances}, ${f.starting} starting` : f.instances,
				f.in_flight, f.queued, f.cold_starts, f.crashes ? badge(String(f.crashes), "bad") : 0, f.runtime, count(f.methods.length, "method"),
			])));
	};
	await look();
	void every(2000, signal, look);
	return h("div", null, head({ title: "Functions", command: "oaas func list" }), place);
}
