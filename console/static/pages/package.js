// A package: its versions and their differences, and its deployments.

import { Failure, at, changing, every, get, has, inTurn, may, post } from "../api.js";
import { badge, button, command, confirmed, field, h, head, put, say, section, table, whole } from "../dom.js";
import { count, oaas, span, when } from "../text.js";

/**
 * @typedef {{revision: number, version: string | null, created_at: string, current: boolean}} Version
 * @typedef {{op: string, path: string, from: unknown, to: unknown}} Difference
 * @typedef {[import("./packages.js").Package, Version[], import("./packages.js").Deployment[], import("./topology.js").Environment[], string]} All
 * The last one is the folder from which oaas dev runs the package, or "".
 */

/** Reports whether this is oaas dev, which runs all classes of a package in the version that was deployed last. */
const isDev = () => has("GET /api/v1/projects");

/** @param {import("../app.js").Place} place */
export async function page({ names: [name], signal }) {
	const place = h("div");
	const show = changing((/** @type {All | null} */ all) => {
		remove.hidden = !all;
		if (!all) return put(place, h("p", { class: "problem", role: "alert" }, `Package ${name} was deleted.`));
		const [pkg, versions, deployments, environments, folder] = all;
		put(place, section(["Classes", "oaas deploy list"], classes(pkg, versions, deployments, environments, look)),
			section(["Versions", oaas("package versions", [name])], history(pkg, versions, deployments, folder, look)),
			section("Package file", h("pre", { tabindex: 0 }, JSON.stringify(pkg, null, 2))));
	});
	/** @type {() => Promise<All>} */
	const look = inTurn(async () => {
		/** @type {All} */
		const [pkg, versions, deployments, environments, folder] = await Promise.all([
			get(at`/api/v1/packages/${name}`, signal), get(at`/api/v1/packages/${name}/versions`, signal), get(at`/api/v1/deployments?package_name=${name}`, signal),
			get("/api/v1/envs", signal),
			isDev() ? get("/api/v1/projects", signal).then((/** @type {{package: string, dir: string}[]} */ all) => all.find((p) => p.package === name)?.dir ?? "") : "",
		]);
		show([pkg, versions, deployments, environments.map((e) => ({ ...e, health: { ...e.health, last_seen: "" } })), folder]);
		return [pkg, versions, deployments, environments, folder];
	});
	const remove = button("Delete…", async () => {
		const [pkg, , deployments] = await look();
		const purge = h("input", { type: "checkbox" });
		if (!await confirmed({
			title: `Delete ${name}?`, verb: "Delete it", word: name,
			text: `${count(deployments.length, "deployment")} with ${count(pkg.classes.length, "class")} will stop, and all versions of the package will be deleted. ${await lost(pkg, deployments)}`,
			also: h("label", { class: "check" }, purge, `Delete ${await objectsOf(pkg, deployments)} too. This cannot be undone.`),
		})) return;
		await post("DELETE", (has("DELETE /api/v1/projects/{package}") ? at`/api/v1/projects/${name}?` : at`/api/v1/packages/${name}?cascade=true&`) + `purge=${purge.checked}`);
		say(`Package ${name} is deleted`);
		if (!signal.aborted) location.hash = "#/packages";
	}, { class: "danger" });
	await look();
	void every(2000, signal, () => look().catch((error) => { if (error.status === 404) show(null); }));
	return h("div", null, head({ title: name, path: [["Packages", "#/packages"]], command: oaas("package list", [name]), actions: [may("developer", name) && remove] }), place);
}

/**
 * Says how many objects a package has, as far as the gateway knows all of them.
 * @param {import("./packages.js").Package} pkg
 * @param {import("./packages.js").Deployment[]} deployments
 */
async function objectsOf(pkg, deployments) {
	if (deployments.some((d) => (d.target_envs?.length ?? 0) > 1)) return "the objects";
	try {
		const found = await Promise.all(pkg.classes.map((c) => get(at`/api/class/${`${pkg.name}.${c.key}`}/_/objects?count=true`)));
		return count(found.reduce((sum, { groups }) => sum + (groups[0]?.count ?? 0), 0), "object");
	} catch {
		return "the objects"; // such as those of a class that is not deployed
	}
}

/**
 * Says which objects are lost when deployments stop, as they are in memory. It returns "" if there are none.
 * @param {import("./packages.js").Package} pkg
 * @param {import("./packages.js").Deployment[]} deployments
 */
async function lost(pkg, deployments) {
	/** What runs can be older than the package. @type {import("./classes.js").Class[]} */
	const running = has("GET /api/class") ? await get("/api/class").then((found) => found.classes, () => []) : [];
	const parts = await Promise.all(deployments.map(async (d) => {
		const name = `${pkg.name}.${d.class_key}`, c = pkg.classes.find((one) => one.key === d.class_key) ?? { key: d.class_key };
		const engine = running.find((one) => one.name === name)?.engine ?? d.odgm?.options?.storage_backend ?? c.options?.storage_backend;
		if (engine === undefined ? c.state_spec?.persistent : engine && engine !== "memory") return [];
		const objects = await objectsOf({ ...pkg, classes: [c] }, [d]);
		return objects === count(0, "object") ? [] : [`${objects} of ${name}`];
	}));
	const all = parts.flat().join(" and ");
	return all && `What is only in memory cannot be brought back: ${all} will be lost.`;
}

/**
 * Returns the version of its package that a deployment runs, or 0 if the platform does not say.
 * @param {import("./packages.js").Deployment} d
 * @param {import("./packages.js").Deployment[]} all those of the package
 */
export const revisionOf = (d, all) => Math.max(...(isDev() ? all : [d]).map(({ status }) => status?.serving_revision ?? status?.revision ?? 0));

/** Names a version by its number, and by what its file says. @param {Version} v */
export const title = (v) => `${v.revision}${v.version ? ` (${v.version})` : ""}`;

/** Returns a duration of the platform, such as 1h30m, in seconds. @param {string} text */
const seconds = (text) => [...text.matchAll(/([\d.]+)([^\d.]+)/g)].reduce((sum, [, n, unit]) => sum + Number(n) * ({ h: 3600, m: 60, s: 1, ms: 0.001 }[unit] ?? 0), 0);

/**
 * Says which history is erased when classes get another version of their package. It returns "" if none is.
 * @param {import("./packages.js").Package} next
 * @param {import("./packages.js").Deployment[]} deployments those of the package
 * @param {(string | undefined)[]} keys of the classes that will be deployed
 */
export async function forgotten(next, deployments, keys) {
	const parts = await Promise.all(deployments.filter((d) => isDev() || keys.includes(d.class_key)).map(async (d) => {
		const revision = revisionOf(d, deployments);
		if (!revision) return [];
		/** @type {import("./packages.js").Package} */
		const running = await get(at`/api/v1/packages/${next.name}/versions/${revision}`);
		const [now, then] = [running, next].map((p) => p.classes.find((c) => c.key === d.class_key)?.history?.keep), name = `${next.name}.${d.class_key}`;
		if (!now || then && seconds(then) >= seconds(now)) return [];
		return then ? `the history of ${name} that is older than ${span(then)} (it keeps ${span(now)})` : `the whole history of ${name} (up to ${span(now)})`;
	}));
	const all = parts.flat().join(" and ");
	return all && `This version keeps less history: ${all} will be erased. This cannot be undone.`;
}

/**
 * Applies deployments. If some environments refuse them while others run them, it fails after the last one.
 * @param {Partial<import("./packages.js").Deployment>[]} deployments
 */
export async function apply(deployments) {
	const refused = [];
	for (const d of deployments) {
		const answer = await post("POST", "/api/v1/deployments", d);
		if (answer.failed_envs) refused.push(`${d.package_name}.${d.class_key}: ${answer.message}`);
	}
	if (refused.length > 0) throw new Failure(refused.join("\n"));
}

/**
 * @param {import("./packages.js").Package} pkg
 * @param {Version[]} versions
 * @param {import("./packages.js").Deployment[]} deployments
 * @param {import("./topology.js").Environment[]} environments
 * @param {() => Promise<unknown>} changed
 */
function classes(pkg, versions, deployments, environments, changed) {
	return table("Classes", ["Class", "State", "Environments", "Partitions", "Version", ""], pkg.classes.map((c) => {
		const d = deployments.find((one) => one.class_key === c.key);
		const runs = d && versions.find((v) => v.revision === revisionOf(d, deployments));
		const deploy = button(!d ? "Deploy" : runs && !runs.current ? "Deploy the newest" : "Deploy again", async () => {
			const loss = await forgotten(pkg, deployments, [c.key]);
			if (loss && !await confirmed({ title: `Deploy ${pkg.name}.${c.key}?`, verb: "Deploy", word: pkg.name, text: loss })) return;
			const targets = environments.length > 1 ? await chosen(`${pkg.name}.${c.key}`, environments, d?.target_envs ?? []) : {};
			if (!targets) return;
			await apply([{ ...d ?? { key: `${pkg.name}-${c.key}`, package_name: pkg.name, class_key: c.key }, ...targets }]);
			say(`${pkg.name}.${c.key} is deployed`);
			await changed();
		});
		const stop = d && button("Stop…", async () => {
			const loss = await lost(pkg, [d]);
			if (!await confirmed({
				title: `Stop ${pkg.name}.${c.key}?`, verb: "Stop it", word: loss ? `${pkg.name}.${c.key}` : undefined,
				text: `Its calls will be refused in ${count(d.target_envs?.length ?? 1, "environment")}. ${loss || "Its objects stay, and come back when it is deployed again."}`,
			})) return;
			await post("DELETE", at`/api/v1/deployments/${d.key}`);
			await changed();
		});
		return [
			d ? h("a", { href: at`#/classes/${`${pkg.name}.${c.key}`}` }, `${pkg.name}.${c.key}`) : `${pkg.name}.${c.key}`,
			d ? badge(d.condition.toLowerCase(), d.condition === "RUNNING" ? "good" : d.condition === "DOWN" ? "bad" : "busy") : badge("not deployed", "calm"),
			d?.target_envs?.join(", ") ?? "–", d?.odgm?.partition_count ?? "–",
			runs ? [title(runs), " ", !runs.current && badge("not the newest", "busy")] : "–", may("developer", pkg.name) && [deploy, " ", stop],
		];
	}));
}

/**
 * Asks in which environments a class, or a package, has to run. It returns null if the user does not want to go on.
 * @param {string} cls
 * @param {import("./topology.js").Environment[]} environments
 * @param {string[]} now
 * @param {import("../dom.js").Child} [also] is shown before the environments
 * @param {string} [word] has to be typed first
 */
export async function chosen(cls, environments, now, also, word) {
	const boxes = environments.map((e) => h("input", { type: "checkbox", value: e.name, checked: now.includes(e.name) }));
	const list = boxes.map((box, i) => h("label", { class: "check" }, box, box.value, environments[i].health.status === "Healthy" ? null : badge(environments[i].health.status.toLowerCase(), "bad")));
	const go = await confirmed({ title: `Where does ${cls} run?`, text: "Without a choice, the Package Manager finds environments that fit.", verb: "Deploy", harmless: !word, word, also: h("div", null, also, list) });
	return go ? { target_envs: boxes.filter((box) => box.checked).map((box) => box.value) } : null;
}

/**
 * @param {import("./packages.js").Package} pkg
 * @param {Version[]} versions
 * @param {import("./packages.js").Deployment[]} deployments
 * @param {string} folder
 * @param {() => Promise<unknown>} changed
 */
function history(pkg, versions, deployments, folder, changed) {
	const { name } = pkg;
	const rows = versions.map((v) => [
		[title(v), " ", deployments.some((d) => revisionOf(d, deployments) === v.revision) && badge("deployed", "good")], when(v.created_at),
		v.current ? badge("newest", "calm") : !folder && may("developer", name) && button("Go back to it…", async () => {
			/** @type {import("./packages.js").Package} */
			const old = await get(at`/api/v1/packages/${name}/versions/${v.revision}`);
			const stay = deployments.filter((d) => old.classes.some((c) => c.key === d.class_key)), stop = deployments.filter((d) => !stay.includes(d));
			const loss = await lost(pkg, stop), erased = await forgotten(old, stay, stay.map((d) => d.class_key));
			if (!await confirmed({
				title: `Go back to version ${title(v)}?`, verb: "Go back", word: loss || erased ? name : undefined,
				text: `It becomes the newest version of ${name}, and ${count(stay.length, "deployment")} will run it. ${erased || "No version is lost."}${
					stop.length > 0 ? ` It has no ${stop.map((d) => d.class_key).join(", ")}: that will stop${loss ? `. ${loss}` : ", and its objects stay."}` : ""}`,
			})) return;
			for (const d of stop) await post("DELETE", at`/api/v1/deployments/${d.key}`);
			await post("POST", at`/api/v1/packages/${name}`, old);
			await apply(stay);
			say(`${name} is at version ${title(v)} again`);
			await changed();
		}),
	]);
	const list = table("Versions", ["Version", "Stored", ""], rows);
	if (versions.length < 2) return list;
	const back = folder && h("p", { class: "calm" }, `oaas dev runs the files in ${folder}. To go back, restore the files; it deploys them again.`);
	const choice = (/** @type {number} */ chosen) => {
		const select = h("select", { change: () => compare() }, versions.map((v) => h("option", { value: v.revision }, title(v))));
		select.selectedIndex = chosen;
		return select;
	};
	const from = choice(1), to = choice(0), result = h("div", { "aria-live": "polite" });
	async function compare() {
		const a = from.value, b = to.value;
		/** @type {{changes: Difference[]}} */
		const { changes } = await get(at`/api/v1/packages/${name}/diff?from=${a}&to=${b}`);
		if (a !== from.value || b !== to.value) return; // the user wants to compare others
		const text = (/** @type {unknown} */ value) => (value === null ? "–" : whole(JSON.stringify(value, null, 2), "code", JSON.stringify(value)));
		put(result, command(oaas("package diff", [name, a, b])),
			changes.length === 0 ? h("p", { class: "calm" }, "They are the same.")
				: table("Differences", ["Change", "Where", "Before", "After"], changes.map((c) => [c.op, h("code", null, c.path), text(c.from), text(c.to)])));
	}
	void compare();
	return h("div", null, list, back, h("div", { class: "bar" }, field("Compare version", from), field("with", to)), result);
}
