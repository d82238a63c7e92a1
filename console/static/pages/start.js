// Start: what runs, what is wrong and what to do, and the first commands on an empty platform.

import { address, at, environment, every, followsAll, get, has, unreached } from "../api.js";
import { badge, command, empty, facts, h, head, renew, section } from "../dom.js";
import { deadLetters } from "../letters.js";
import { count, oaas, quoted, took } from "../text.js";
import { activities } from "./activity.js";

/**
 * A problem with the command that shows more or solves it.
 * @typedef {{what: string, why: string, link?: string, command?: string}} Trouble
 * @typedef {{name: string, package: string, state: string, failure?: string, instances: number}} Fn
 * @typedef {{name: string, package: string, partitions: number}} Cls
 */

/** @param {import("../app.js").Place} place */
export async function page({ signal }) {
	const now = h("div"), wrong = h("div");
	/** @type {import("../letters.js").Dead[]} */
	let letters = [];
	// A request for each class, so not as often as the others.
	const readLetters = async () => { if (has("GET /api/class")) letters = await deadLetters(signal); };
	await readLetters().catch(() => {}); // the next look says why, or may succeed
	await look(now, wrong, letters, signal);
	void every(30000, signal, readLetters);
	void every(3000, signal, () => look(now, wrong, letters, signal));
	const live = await followsAll(signal) && section(["Live", "oaas events"], activities(signal).element);
	return h("div", { class: "start" }, head({ title: "Start", command: has("GET /api/v1/local/functions") ? "oaas func list" : "oaas class list" }), wrong, now, live);
}

/**
 * Asks the platform how it is, and shows it.
 * @param {HTMLElement} now
 * @param {HTMLElement} wrong
 * @param {import("../letters.js").Dead[]} letters
 * @param {AbortSignal} signal
 */
async function look(now, wrong, letters, signal) {
	/** @param {string} path */
	const maybe = (path) => (has(`GET ${path}`) ? get(path, signal) : Promise.resolve(null));
	/** Why the classes cannot be read, if a Package Manager can show what it knows itself. @type {Error | undefined} */
	let away = unreached;
	const [data, functions, status, projects, runtimes, environments] = await Promise.all([
		maybe("/api/class").catch((error) => { if (!has("GET /api/v1/class-runtimes")) throw error; away = error; }),
		maybe("/api/v1/local/functions"), maybe("/api/v1/status"), maybe("/api/v1/projects"), maybe("/api/v1/class-runtimes"), maybe("/api/v1/envs"),
	]);
	/** @type {Cls[]} */
	const classes = data?.classes ?? (runtimes ?? []).map((/** @type {{class_key: string}} */ r) => ({ name: r.class_key }));

	/** @type {Trouble[]} */
	const troubles = away ? [{ what: "The gateway does not answer", why: away.message, command: "oaas doctor" }] : [];
	for (const p of projects ?? []) {
		if (p.error) troubles.push({ what: `The newest source of ${p.package} is not served`, why: p.error, command: oaas("func deploy", [p.dir]) });
	}
	for (const f of /** @type {Fn[]} */ (functions ?? [])) {
		if (f.state !== "failing") continue;
		troubles.push({ what: `Function ${f.name} does not start`, why: f.failure ?? "", link: at`#/functions/${f.name}`, command: oaas("func logs", [f.name]) });
	}
	for (const r of projects ? [] : runtimes ?? []) {
		if (r.status?.condition === "Running") continue;
		troubles.push({
			what: `Class ${r.class_key} is ${r.status?.condition ?? "in an unknown state"} in ${r.target_environment}`, why: r.status?.message ?? "",
			command: "oaas class-runtimes list",
		});
	}
	for (const e of environments ?? []) {
		if (e.health.status !== "Healthy") troubles.push({ what: `Environment ${e.name} is ${e.health.status}`, why: e.health.message ?? "", command: "oaas doctor" });
	}
	for (const { cls, total, why } of letters) {
		troubles.push({
			what: `${count(total, "event")} of ${cls} could not be delivered`, why, link: "#/activity", command: oaas("trigger dead", [cls]),
		});
	}
	renew(wrong, troubles.length > 0 && section("Needs attention", h("ul", { class: "troubles" }, troubles.map((t) => h("li", null,
		h("p", null, t.link ? h("a", { href: t.link }, t.what) : h("strong", null, t.what)), t.why && h("pre", { tabindex: 0 }, t.why),
		t.command ? command(t.command) : null)))));

	if (classes.length === 0) {
		return renew(now, section("Begin here", terminal(), empty("Nothing is deployed yet. These commands make a first class, run it and call it:",
			"oaas func create hello -t go", "oaas func deploy hello", `oaas invoke hello.counter a1 add --data '{"by": 2}'`)));
	}
	const ready = (functions ?? []).filter((/** @type {Fn} */ f) => f.state === "ready").length;
	renew(now, section("Running", facts([
		["Classes", h("a", { href: "#/classes" }, count(classes.length, "class"))],
		...functions ? [/** @type {[string, Node]} */ (["Functions", h("a", { href: "#/functions" }, `${count(functions.length, "function")}, ${ready} awake`)])] : [],
		...environments ? [/** @type {[string, string]} */ (["Environments", environments.map((/** @type {{name: string}} */ e) => e.name).join(", ")])] : [],
		...status ? /** @type {[string, import("../dom.js").Child][]} */ ([
			["Platform", badge(status.ready ? "ready" : "starting", status.ready ? "good" : "busy")], ["Version", status.version],
			["Runs for", took(Date.now() - Date.parse(status.started))], ["Zenoh", status.zenoh], ["Data", status.data_dir],
		]) : [],
	]), terminal(), h("ul", { class: "cards" }, classes.slice(0, 12).map((c) => h("li", null, h("a", { href: at`#/classes/${c.name}` }, c.name))))));
}

/** Says how a terminal finds the platform, unless it does so by itself. */
function terminal() {
	const here = address("/").slice(0, -1), gateway = address("/api/class").replace(/\/api\/class$/, "");
	if (/^http:\/\/(127\.0\.0\.1|localhost):8080$/.test(gateway)) return null;
	const name = environment || "lab";
	return [h("p", { class: "calm" }, "Terminals look for a platform at port 8080. For this one, begin with:"), ...here === gateway ? [command(`export OAAS_URL=${quoted(here)}`)]
		: [command(oaas("context set", [name], `--pm ${quoted(here)}`, `--gateway ${quoted(gateway)}`)), command(oaas("context select", [name]))]];
}
