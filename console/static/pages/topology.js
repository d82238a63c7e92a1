// Topology: environments, the copies of the data, what is deployed where, devices and the network.

import { Failure, at, changing, every, get, has } from "../api.js";
import { badge, empty, h, head, problem, put, renew, section, table } from "../dom.js";
import { count, oaas, quoted, when } from "../text.js";

/**
 * @typedef {{id: string, node_type: string, status: string, metadata: Record<string, string>, deployed_classes: string[]}} Node
 * @typedef {{nodes: Node[], edges: {from_id: string, to_id: string}[]}} Graph
 * @typedef {{name: string, gateway_url?: string, health: {status: string, crm_version: string | null, last_seen: string, node_count: number | null,
 *   ready_nodes: number | null}}} Environment
 * A node that keeps a copy of the data. Without an id, it does not answer.
 * @typedef {{name: string, id: string, term: number, leader?: string, voter: boolean, applied: number, drained?: boolean, unreachable?: boolean}} Member
 * A class in an environment. On a cluster, it has a grid of its own.
 * @typedef {{class_key: string, cluster_name: string | null, status: {copies?: {name: string, state: string, leads: boolean}[], copies_problem?: string} | null}} Runtime
 */

/** The order of the columns. Packages are left out: the names of classes begin with them. */
const kinds = ["function", "class", "environment"];
const titles = /** @type {Record<string, string>} */ ({ class: "Classes", function: "Functions", environment: "Environments" });

/** @param {import("../app.js").Place} place */
export async function page({ signal }) {
	const above = h("div"), picture = h("div"), below = h("div");
	const show = changing((/** @type {Graph} */ g) => put(picture, g.nodes.length ? graph(withFunctions(g), signal) : empty("Nothing is deployed.", "oaas func deploy hello")));
	const zenoh = has("GET /api/v1/status") ? (await get("/api/v1/status", signal)).zenoh : "";
	const look = async () => {
		/** @type {[Graph, Graph | Failure, Environment[], Member[], import("../dom.js").Child[][], Runtime[]]} */
		const [deployed, network, environments, members, fleet, runtimes] = await Promise.all([
			get("/api/v1/topology", signal), get("/api/v1/topology?source=zenoh", signal).catch((/** @type {Failure} */ e) => e), get("/api/v1/envs", signal),
			copiesOf(signal), devices(signal), has("GET /api/v1/class-runtimes") ? get("/api/v1/class-runtimes", signal) : [],
		]);
		const gridded = runtimes.filter((r) => r.status?.copies);
		renew(above, section(["Environments", "oaas environments list"], table("Environments", ["Environment", "State", "Nodes", "Version", "Gateway", "Last seen"], environments.map((e) => [
			e.name, badge(e.health.status.toLowerCase(), e.health.status === "Healthy" ? "good" : "bad"),
			e.health.node_count === null ? "–" : `${e.health.ready_nodes} of ${e.health.node_count} ready`, e.health.crm_version ?? "–", e.gateway_url ?? "–",
			when(e.health.last_seen),
		]))), members.length > 0 && section(["Copies of the data", "oaas grid status"], copies(members)),
		gridded.length > 0 && section(["Grids", "oaas class-runtimes list"], grids(gridded)));
		show(deployed);
		renew(below, fleet.length > 0 && section("Devices", table("Devices", ["Class", "Online", "Offline"], fleet)),
			section(["Network", oaas("topology analyze", [], zenoh && `-z ${quoted(zenoh)}`)], network instanceof Error ? problem(network) : routers(network)));
	};
	await look();
	void every(5000, signal, look);
	return h("div", null, head({ title: "Topology" }), above, section(["What is deployed where", "oaas class-runtimes list"], picture), below);
}

/** Returns the nodes that keep copies of the data, if there is more than one. @param {AbortSignal} signal @returns {Promise<Member[]>} */
async function copiesOf(signal) {
	if (!has("GET /members") || has("GET /api/v1/status") && !(await get("/api/v1/status", signal)).nodes) return [];
	return get("/members", signal).catch(() => []); // another server that keeps one copy
}

/** Returns a row for each class whose objects are devices. @param {AbortSignal} signal */
async function devices(signal) {
	if (!has("GET /api/class")) return [];
	/** @type {{classes: import("./classes.js").Class[]}} */
	const { classes } = await get("/api/class", signal);
	return Promise.all(classes.filter((c) => c.devices).map(async ({ name }) => {
		const link = h("a", { href: at`#/classes/${name}` }, name);
		try {
			/** @type {{groups: {group: {online: boolean}, count: number}[]}} */
			const { groups } = await get(at`/api/class/${name}/_/objects?group=online&count=true`, signal);
			return [link, ...[true, false].map((online) => {
				const n = groups.find((g) => g.group.online === online)?.count ?? 0;
				return n > 0 ? h("a", { href: at`#/classes/${name}?where=${online ? "online" : "online == false"}` }, n.toLocaleString("en")) : "0";
			})];
		} catch (error) {
			return [link, h("span", { class: "wrap" }, /** @type {Error} */ (error).message), ""]; // such as too many objects without an index
		}
	}));
}

/** The routers of the Zenoh network, with what is behind them. @param {Graph} g */
function routers(g) {
	const all = g.nodes.filter((n) => n.node_type === "router");
	if (all.length === 0) return h("p", { class: "calm" }, "No router answers.");
	return h("div", null, table("Routers", ["Zenoh router", "State", "Reaches routers", "Has connections with", "Objects of"], all.map((n) => {
		const others = all.filter((o) => o !== n && g.edges.some((e) => [`${n.id} ${o.id}`, `${o.id} ${n.id}`].includes(`${e.from_id} ${e.to_id}`)));
		const sessions = ["client", "peer"].map((kind) => [Number(n.metadata[`sessions_${kind}`] ?? 0), kind]).filter(([number]) => number);
		return [
			h("span", { title: n.id }, nameOf(n)),
			n.status !== "healthy" ? badge(n.status, "bad") : all.length > 1 && others.length === 0 ? badge("cut off", "bad") : badge("ok", "good"),
			all.length === 1 ? "it is the only one" : others.map(nameOf).join(", ") || "none", sessions.map(([number, kind]) => count(Number(number), String(kind))).join(", ") || "–",
			h("span", { class: "wrap" }, n.metadata.odgm_objects === "true" ? n.metadata.classes?.replaceAll(",", ", ") || "–" : "–"),
		];
	})));
}

/** @param {Member[]} members */
function copies(members) {
	// One that was cut off may believe that it still leads.
	const leader = members.filter((m) => m.leader === m.name).sort((a, b) => b.term - a.term)[0];
	return table("Copies of the data", ["Node", "Role", "State", "Changes behind"], members.map((m) => [
		m.name, m === leader ? "leader" : m.id ? "copy" : "–",
		!m.id ? badge("does not answer", "bad") : m.unreachable ? badge("cut off", "bad") : !m.voter ? badge("receives all data", "busy")
			: m.drained ? badge("drained", "calm") : badge("ok", "good"),
		leader && m.id ? Math.max(0, leader.applied - m.applied).toLocaleString("en") : "–",
	]));
}

/** The grid of each class: its copies, the one that leads, and what is missing. @param {Runtime[]} runtimes */
function grids(runtimes) {
	return table("Grids", ["Class", "Environment", "Copies", "Leader", "Missing"], runtimes.map(({ class_key: name, cluster_name: env, status }) => {
		const all = status?.copies ?? [], lacking = all.filter((c) => c.state !== "Ready");
		return [
			h("a", { href: at`#/classes/${name}` }, name), env ?? "–",
			all.map((c) => h("div", null, c.name, " ", badge(c.state.replace(/\B[A-Z]/g, " $&").toLowerCase(), c.state === "Ready" ? "good" : c.state === "Joining" ? "busy" : "bad"))),
			all.find((c) => c.leads)?.name ?? badge("none", "bad"),
			h("span", { class: "wrap" }, status?.copies_problem ?? (lacking.map((c) => c.name).join(", ") || "–")),
		];
	}));
}

/**
 * Joins the nodes of a function that runs methods of several classes.
 * @param {Graph} g
 * @returns {Graph}
 */
function withFunctions(g) {
	const name = (/** @type {string} */ id) => id.replace(/^function::([^.]+)\..*::/, "function::$1-");
	return {
		nodes: [...new Map(g.nodes.map((n) => [name(n.id), { ...n, id: name(n.id) }])).values()],
		edges: g.edges.map((e) => ({ from_id: name(e.from_id), to_id: name(e.to_id) })),
	};
}

/**
 * Draws a graph: a column for each kind of node, and lines between them.
 * @param {Graph} g
 * @param {AbortSignal} signal
 */
function graph(g, signal) {
	g = { nodes: g.nodes.filter((n) => kinds.includes(n.node_type)), edges: g.edges.filter((e) => !e.from_id.startsWith("package")) };
	/** @type {Map<string, HTMLElement>} */
	const places = new Map();
	const names = new Map(g.nodes.map((n) => [n.id, nameOf(n)]));
	const cut = g.nodes.filter((n) => !g.edges.some((e) => e.from_id === n.id || e.to_id === n.id));
	const columns = Map.groupBy(g.nodes, (n) => n.node_type);
	const picture = h("div", { class: "graph" });
	put(picture, kinds.filter((kind) => columns.has(kind)).map((kind) => h("div", null, h("h3", null, titles[kind]), h("ul", null,
		(columns.get(kind) ?? []).map((n) => {
			const to = g.edges.filter((e) => e.from_id === n.id).map((e) => names.get(e.to_id));
			const item = h("li", { class: cut.includes(n) && g.nodes.length > 1 ? "cut" : "", title: n.id, mouseenter: () => light(n.id), mouseleave: () => light("") },
				kind === "class" ? h("a", { href: at`#/classes/${nameOf(n)}` }, nameOf(n))
					: kind === "function" && has("GET /api/v1/class-runtimes") ? h("a", { href: at`#/functions/${nameOf(n)}` }, nameOf(n)) : nameOf(n),
				n.status !== "healthy" ? badge(n.status, "bad") : null, to.length > 0 && h("span", { class: "unseen" }, `, connected with ${to.join(", ")}`));
			places.set(n.id, item);
			return item;
		})))));

	const svg = "http://www.w3.org/2000/svg", lines = document.createElementNS(svg, "svg");
	lines.setAttribute("aria-hidden", "true");
	const drawn = g.edges.filter((e) => places.has(e.from_id) && places.has(e.to_id)).map((e) => {
		const line = document.createElementNS(svg, "path");
		lines.append(line);
		return { e, line };
	});
	picture.append(lines);
	function draw() {
		const all = picture.getBoundingClientRect();
		for (const { e, line } of drawn) {
			let a = /** @type {HTMLElement} */ (places.get(e.from_id)).getBoundingClientRect(), b = /** @type {HTMLElement} */ (places.get(e.to_id)).getBoundingClientRect();
			if (a.left > b.left) [a, b] = [b, a];
			const x1 = a.right - all.left, y1 = a.top + a.height / 2 - all.top, x2 = b.left - all.left, y2 = b.top + b.height / 2 - all.top, x = (x1 + x2) / 2;
			line.setAttribute("d", `M${x1} ${y1}C${x} ${y1} ${x} ${y2} ${x2} ${y2}`);
		}
	}
	/** Marks the lines of a node. @param {string} id */
	function light(id) {
		for (const { e, line } of drawn) line.classList.toggle("lit", id !== "" && (e.from_id === id || e.to_id === id));
	}
	const sizes = new ResizeObserver(draw);
	sizes.observe(picture);
	signal.addEventListener("abort", () => sizes.disconnect());
	return h("div", null, cut.length > 0 && g.nodes.length > 1 && h("p", { class: "warning" }, `${count(cut.length, "node")} without a connection: ${cut.map(nameOf).join(", ")}`),
		picture);
}

/** @param {Node} n */
function nameOf(n) {
	const name = n.id.split("::").at(-1) ?? n.id;
	return /^[0-9a-f]{32}$/.test(name) ? name.slice(0, 8) : name;
}
