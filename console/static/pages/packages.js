// Packages, what is deployed of them, and WebAssembly modules. A file that is dropped here is stored.

import { Failure, address, at, changing, every, get, has, inTurn, linesOf, post, send } from "../api.js";
import { badge, button, command, confirmed, empty, field, h, head, problem, put, say, section, table } from "../dom.js";
import { count, oaas, size, when } from "../text.js";
import { apply, chosen, forgotten, revisionOf, title } from "./package.js";

/**
 * @typedef {{key: string, package_name: string, class_key: string, target_envs?: string[], condition: string, odgm?: {partition_count?: number, options?: Options},
 *   status?: {revision?: number, serving_revision?: number} | null}} Deployment
 * @typedef {{name: string, version: string | null, classes: {key: string, options?: Options, state_spec?: {persistent: boolean} | null, history?: {keep: string}}[],
 *   functions: {key: string, runtime?: string}[], dependencies: string[]}} Package
 * @typedef {{storage_backend?: string}} Options
 * @typedef {{path?: string, message: string}} Warning
 * @typedef {[Package[], Deployment[], {id: string, size: number, built_at?: string}[], string[]]} Stored
 * The last one has, for each package, the older versions that run.
 */

/** @param {import("../app.js").Place} place */
export async function page({ signal }) {
	const list = h("div"), note = h("div", { "aria-live": "polite" });
	const show = changing((/** @type {Stored} */ all) => put(list, stored(all, look)));
	/** Versions by package, with what was known when they were read. @type {Map<string, {state: string, versions: import("./package.js").Version[]}>} */
	const read = new Map();
	/** Names the versions of a package that run although a newer one is stored. @param {Package} p @param {Deployment[]} all */
	async function older(p, all) {
		const own = all.filter((d) => d.package_name === p.name), running = own.map((d) => revisionOf(d, own)), state = JSON.stringify([p, running]);
		if (own.length === 0) return "";
		if (read.get(p.name)?.state !== state) read.set(p.name, { state, versions: await get(at`/api/v1/packages/${p.name}/versions`, signal) });
		return read.get(p.name)?.versions.filter((v) => !v.current && running.includes(v.revision)).map(title).join(", ") ?? "";
	}
	/** @type {() => Promise<void>} */
	const look = inTurn(async () => {
		/** @type {[Stored[0], Stored[1], Stored[2]]} */
		const [packages, deployments, modules] = await Promise.all([
			get("/api/v1/packages", signal), get("/api/v1/deployments", signal), get("/api/v1/artifacts", signal).catch(() => []),
		]);
		show([packages, deployments, modules, await Promise.all(packages.map((p) => older(p, deployments).catch(() => "")))]); // one may be deleted meanwhile
	});
	await look();
	void every(3000, signal, look);
	const input = h("input", { type: "file", accept: ".json,.yaml,.yml,.wasm", "aria-label": "Package file or WebAssembly module", change: () => take(input.files) });
	/** @param {FileList | null} files */
	async function take(files) {
		put(note);
		const packages = [];
		for (const file of files ?? []) {
			try {
				packages.push(...await store(file));
			} catch (error) {
				note.append(h("p", null, `${file.name} was refused:`), problem(error));
			}
		}
		input.value = "";
		for (const { id, deployments = [], warnings = [] } of packages) {
			if (signal.aborted) return; // the user is elsewhere
			try {
				await deploy(id, deployments, warnings);
			} catch (error) {
				note.append(h("p", null, `${id} is stored, but not deployed:`), problem(error));
			}
		}
		if (signal.aborted) return;
		if (packages.length > 0 && !note.firstChild) location.hash = at`#/packages/${packages[packages.length - 1].id}`;
		else await look();
	}
	const drop = h("div", {
		class: "drop", dragover: (/** @type {DragEvent} */ e) => { e.preventDefault(); drop.classList.add("over"); }, dragleave: () => drop.classList.remove("over"),
		drop: (/** @type {DragEvent} */ e) => { e.preventDefault(); drop.classList.remove("over"); void take(e.dataTransfer?.files ?? null); },
	}, h("p", null, "Drop a package file (YAML or JSON) or a WebAssembly module here, or choose one: "), input, note);
	return h("div", null, head({ title: "Packages", command: "oaas package list" }), list,
		has("POST /api/v1/projects") && section("Deploy a folder", folder(look)), has("POST /api/v1/packages") && section(["Deploy a file", "oaas package apply FILE --overwrite --apply-deployments"], drop));
}

/**
 * @param {Stored} all
 * @param {() => unknown} changed
 */
function stored([packages, deployments, modules, older], changed) {
	return [
		packages.length === 0 ? empty("There are no packages. Make a project and deploy it:", "oaas func create hello -t go", "oaas func deploy hello")
			: table("Packages", ["Package", "Version", "Classes", "Functions", "Deployed"], packages.map((p, i) => [
				h("a", { href: at`#/packages/${p.name}` }, p.name), p.version ?? "–", p.classes.map((c) => c.key).join(", "), p.functions.map((f) => f.key).join(", "),
				[`${deployments.filter((d) => d.package_name === p.name).length} of ${p.classes.length}`, " ", older[i] && badge(`runs the older version ${older[i]}`, "busy")],
			])),
		modules.length > 0 && section("WebAssembly modules", table("Modules", ["SHA-256", "Size", "Built", ""], modules.map((m) => [
			h("a", { href: address(at`/api/v1/artifacts/${m.id}`), download: `${m.id}.wasm` }, m.id.slice(0, 16)), size(m.size), m.built_at ? when(m.built_at) : "–",
			has("DELETE /api/v1/artifacts/{id}") && button("Delete…", async () => {
				if (!await confirmed({ title: "Delete this module?", text: `${size(m.size)} will be deleted, unless a package uses them. This cannot be undone.`, verb: "Delete it", word: m.id.slice(0, 16) })) return;
				await post("DELETE", at`/api/v1/artifacts/${m.id}`);
				changed();
			}),
		]))),
	];
}

/**
 * Stores a package file or a module. It returns the package, if it is one, with the deployments in the file.
 * @param {File} file
 * @returns {Promise<{id: string, deployments?: Deployment[], warnings?: Warning[]}[]>}
 */
async function store(file) {
	if (file.name.endsWith(".wasm")) {
		const module = await (await send("POST", "/api/v1/artifacts", { body: file, headers: { "Content-Type": "application/wasm" } })).json();
		say(`The module is stored as ${module.url}`);
		return [];
	}
	const text = await file.slice(0, 1 << 16).text(); // of a film that was dropped by mistake, the rest is not read
	const headers = { "Content-Type": /^\s*\{/.test(text) ? "application/json" : "application/yaml" };
	/** @param {string} path */
	const to = async (path) => (await send("POST", path, { body: file, headers })).json();
	let answer;
	try {
		answer = await to("/api/v1/packages");
	} catch (error) {
		const name = error instanceof Failure && /^Package already exists: (\S+)$/.exec(error.message)?.[1];
		if (!name) throw error;
		answer = await to(at`/api/v1/packages/${name}`); // a new version of it
	}
	say(`Package ${answer.id} is ${answer.status}`);
	return [answer];
}

/**
 * Deploys a package after a question: as its file says or, if that says nothing, each class as it was before.
 * @param {string} name
 * @param {Deployment[]} given
 * @param {Warning[]} warnings about the file
 */
async function deploy(name, given, warnings) {
	/** @type {[Package, Deployment[], import("./topology.js").Environment[]]} */
	const [pkg, now, environments] = await Promise.all([
		get(at`/api/v1/packages/${name}`), get(at`/api/v1/deployments?package_name=${name}`), get("/api/v1/envs"),
	]);
	/** @type {Partial<Deployment>[]} */
	const all = given.length > 0 ? given.map((d) => ({ ...d, package_name: name }))
		: pkg.classes.map((c) => now.find((d) => d.class_key === c.key) ?? { key: `${name}-${c.key}`, package_name: name, class_key: c.key });
	const open = environments.length > 1 ? all.filter((d) => !d.target_envs?.length) : [];
	const loss = await forgotten(pkg, now, all.map((d) => d.class_key));
	const also = h("div", null, loss && h("p", { class: "warning" }, loss), warnings.map((w) => h("p", { class: "warning" }, w.path && h("code", null, w.path), ` ${w.message}`)));
	if (open.length > 0) {
		const targets = await chosen(name, environments, [], also, loss ? name : undefined);
		if (!targets) return;
		for (const d of open) Object.assign(d, targets);
	} else if (all.length === 0 || !await confirmed({
		title: `Deploy ${name}?`, verb: "Deploy", back: "Not now", harmless: !loss, word: loss ? name : undefined, also,
		text: `The package is stored. ${count(all.length, "class")} will be deployed: ${all.map((d) => d.class_key).join(", ")}.`,
	})) return;
	await apply(all);
	say(`${name} is deployed`);
}

/**
 * A form that deploys a project of this machine, as `oaas func deploy` does.
 * @param {() => unknown} changed
 */
function folder(changed) {
	const dir = h("input", { required: true, placeholder: "/home/me/hello", autocapitalize: "off", spellcheck: "false", input: show }), same = h("div");
	function show() { put(same, command(oaas("func deploy", [dir.value.trim() || "FOLDER"]))); }
	show();
	const steps = h("ol", { class: "steps", "aria-live": "polite" }), go = h("button", { class: "main" }, "Deploy");
	return h("form", {
		submit: async (/** @type {Event} */ e) => {
			e.preventDefault();
			put(steps);
			go.disabled = true;
			try {
				const answer = await send("POST", "/api/v1/projects", { body: JSON.stringify({ dir: dir.value.trim() }), headers: { "Content-Type": "application/json" } });
				for await (const lines of linesOf(answer)) {
					for (const line of lines.map((l) => JSON.parse(l))) {
						if (line.error) throw new Failure(line.error.message, line.error);
						if (line.done) steps.append(h("li", null, badge("deployed", "good"), ` ${line.classes.join(", ")}`));
						else if (line.begins) steps.append(h("li", null, `${line.step} ${line.function ?? ""} ${line.message ?? ""}`));
					}
				}
				await changed();
			} catch (error) {
				steps.append(h("li", null, problem(error)));
			} finally {
				go.disabled = false;
			}
		},
	}, h("div", { class: "bar" }, field("Folder on the machine of the platform", dir), go), same, steps);
}
