// A function: its instances, why it failed, its methods and its output, live.

import { Failure, at, every, get, has } from "../api.js";
import { facts, h, head, problem, renew, section, table } from "../dom.js";
import { output } from "../output.js";
import { oaas } from "../text.js";
import { stateOf } from "./functions.js";
import { one } from "./runs.js";

/** @param {import("../app.js").Place} place */
export async function page(place) {
	return has("GET /api/v1/local/functions") ? local(place) : one(place);
}

/** A function of this machine. @param {import("../app.js").Place} place */
async function local({ names: [name], signal }) {
	const now = h("div");
	const look = async () => {
		/** @type {import("./functions.js").Fn[]} */
		const all = await get("/api/v1/local/functions", signal);
		const f = all.find((one) => one.name === name);
		if (!f) throw new Failure(`there is no function ${name}`, { code: "NOT_FOUND" });
		renew(now, facts([
			["State", stateOf(f)], ["Instances", f.starting ? `${f.instances}, ${f.starting} starting` : f.instances], ["Running calls", f.in_flight],
			["Waiting calls", f.queued], ["Cold starts", f.cold_starts], ["Crashes", f.crashes], ["Runtime", f.runtime],
			["Package", h("a", { href: at`#/packages/${f.package}` }, f.package, f.version ? ` ${f.version}` : "")],
			...f.revision ? [/** @type {[string, string]} */ (["Revision", f.revision])] : [], ...f.source ? [/** @type {[string, string]} */ (["Source", f.source])] : [],
			...f.url ? [/** @type {[string, string]} */ (["Address", f.url])] : [],
		]), f.failure ? section("Why it failed last", h("pre", { tabindex: 0 }, f.failure)) : null);
		return f;
	};
	const f = await look();
	void every(2000, signal, () => look().catch((error) => renew(now, problem(error)))); // such as that it was deleted
	return h("div", null, head({ title: name, path: [["Functions", "#/functions"]], command: oaas("func describe", [name]) }), now,
		f.state !== "external" && output(name, f.package, signal), // else it runs elsewhere
		section("Methods", table("Methods", ["Class", "Method", "Runs", "Callers"], f.methods.map((m) => [
			h("a", { href: at`#/classes/${m.class}` }, m.class), m.method,
			m.stateless ? "without an object" : m.readonly ? "reading" : "alone on its object", m.access.toLowerCase(),
		]))));
}
