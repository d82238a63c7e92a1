// Functions on clusters, as the Package Manager knows them. Each class runs its functions separately in
// each environment.

import { Failure, at, every, get } from "../api.js";
import { badge, empty, facts, h, head, problem, renew, section, table, whole } from "../dom.js";
import { output } from "../output.js";
import { oaas } from "../text.js";

/**
 * @typedef {{function_key: string, service?: string, ready?: boolean | null, reason?: string | null, message?: string | null, replicas?: number, ready_replicas?: number,
 *   cold_starts?: number, revisions?: {name: string, percent: number, replicas: number, ready_replicas: number}[]}} Status
 * @typedef {{package_name: string, class_key: string, cluster_name: string | null,
 *   status: {condition: string, phase: string, functions?: Status[]} | null}} Runtime
 * @typedef {{name: string, pkg: string, cls: string, environment: string, failed: boolean, f: Status}} Run
 */

/** @param {AbortSignal} signal @returns {Promise<Run[]>} */
async function load(signal) {
	/** @type {Runtime[]} */
	const runtimes = await get("/api/v1/class-runtimes", signal);
	return runtimes.flatMap(({ package_name: pkg, class_key: cls, cluster_name, status }) => (status?.functions ?? []).map((f) => ({
		name: `${pkg}-${f.function_key}`, pkg, cls, environment: cluster_name ?? "", failed: status?.condition === "Down" || status?.phase === "FAILED", f,
	}))).sort((a, b) => (`${a.name} ${a.cls} ${a.environment}` < `${b.name} ${b.cls} ${b.environment}` ? -1 : 1));
}

/** The state of a function. One without an instance is asleep: its next call starts one. @param {Run} run */
function stateOf({ f, failed }) {
	if (f.ready === false) return failed ? badge("failing", "bad") : badge("starting", "busy");
	return f.replicas !== undefined && !f.ready_replicas ? badge("asleep", "calm") : badge("ready", "good");
}

/** @param {{replicas?: number, ready_replicas?: number}} of */
const instances = ({ replicas = 0, ready_replicas = 0 }) => (replicas === ready_replicas ? replicas : `${ready_replicas}, ${replicas - ready_replicas} starting`);

/** @param {Run} run */
const reason = ({ f }) => (f.ready === false ? [f.reason, f.message].filter(Boolean).join(": ") : "");

/** All functions. @param {import("../app.js").Place} place */
export async function list({ signal }) {
	const place = h("div");
	const look = async () => {
		const runs = await load(signal);
		renew(place, runs.length === 0 ? empty("No function runs. Make a project and deploy it:", "oaas func create hello -t go", "oaas func deploy hello")
			: table("Functions", ["Function", "State", "Instances", "Cold starts", "Class", "Environment", "Reason"], runs.map((run) => [
				h("a", { href: at`#/functions/${run.name}` }, run.name), stateOf(run), instances(run.f), run.f.cold_starts ?? 0, h("a", { href: at`#/classes/${run.cls}` }, run.cls),
				run.environment, whole(reason(run)),
			])));
	};
	await look();
	void every(5000, signal, look);
	return h("div", null, head({ title: "Functions", command: "oaas func list" }), place);
}

/**
 * How many requests the function has not answered for a class, or null if the grid of the class does not
 * say. Those of a function without an instance wait for one.
 * @param {Run} run
 * @param {string[]} methods
 * @param {AbortSignal} signal
 */
async function unanswered(run, methods, signal) {
	const path = at`/api/gateway/env/${run.environment}/api/class/${run.cls}/call-stats`;
	/** @type {import("../metrics.js").Stats[] | null} */
	const stats = await get(path, signal).then((found) => found.methods, () => null);
	return stats && stats.filter((s) => methods.includes(s.method)).reduce((sum, s) => sum + s.running, 0);
}

/** One function, with the revisions that get its calls. @param {import("../app.js").Place} place */
export async function one({ names: [name], signal }) {
	const place = h("div");
	const look = async () => {
		const runs = (await load(signal)).filter((run) => run.name === name);
		if (runs.length === 0) throw new Failure(`there is no function ${name}`, { code: "NOT_FOUND" });
		/** @type {{classes: {key: string, function_bindings?: {name: string, function_key?: string}[]}[]}} */
		const { classes } = await get(at`/api/v1/packages/${runs[0].pkg}`, signal);
		const calls = await Promise.all(runs.map((run) => unanswered(run, (classes.find((c) => `${run.pkg}.${c.key}` === run.cls)?.function_bindings ?? [])
			.filter((b) => b.function_key === run.f.function_key).map((b) => b.name), signal)));
		renew(place, runs.map((run, i) => section(`${run.cls} in ${run.environment}`,
			facts([
				["State", stateOf(run)], ["Instances", instances(run.f)], [run.f.ready_replicas === 0 ? "Waiting calls" : "Running calls", calls[i] ?? "unknown"],
				["Cold starts", run.f.cold_starts ?? 0], ["Class", h("a", { href: at`#/classes/${run.cls}` }, run.cls)],
				...reason(run) ? [/** @type {[string, string]} */ (["Reason", reason(run)])] : [],
			]),
			run.f.revisions && table(`Revisions of ${run.cls}`, ["Revision", "Calls", "Instances"], run.f.revisions.map((r) => [r.name, `${r.percent} %`, instances(r)])))));
		return runs[0];
	};
	const { pkg, f } = await look(), podless = f.ready && !f.service && f.replicas === undefined;
	void every(5000, signal, () => look().catch((error) => renew(place, problem(error)))); // such as that it was deleted
	return h("div", null, head({ title: name, path: [["Functions", "#/functions"]], command: oaas("func describe", [name]) }), place,
		podless ? section("Output", h("p", { class: "calm" }, "It has no pods whose output could be shown. A WebAssembly module writes to the log of its grid.")) : output(name, pkg, signal));
}
