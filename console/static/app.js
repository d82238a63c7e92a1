// The frame of the console: which page belongs to an address, and the menu.
//
// An address is #/PAGE/NAME/…?filter. Each page is a module of its own, which is loaded when it is
// visited. Its function `page` gets the place and returns what to show.

import { Failure, connection, environment, environments, every, has, identify, keepToken, learn, learnGateway, login, send, tokenOf, unreached, user } from "./api.js";
import { askToken, button, field, h, problem, put, say } from "./dom.js";
import { plain } from "./text.js";

/**
 * Where the user is. `signal` ends when the user leaves.
 * @typedef {{names: string[], query: URLSearchParams, signal: AbortSignal}} Place
 * @typedef {{page: (place: Place) => Promise<HTMLElement> | HTMLElement}} Page
 */

/** The pages with the route that each of them needs. */
const menu = [
	{ path: "", name: "Start", needs: "" },
	{ path: "classes", name: "Classes", needs: "GET /api/class" },
	{ path: "activity", name: "Calls and events", needs: "GET /api/class" },
	{ path: "functions", name: "Functions", needs: "GET /api/v1/class-runtimes" },
	{ path: "packages", name: "Packages", needs: "GET /api/v1/packages" },
	{ path: "topology", name: "Topology", needs: "GET /api/v1/topology" },
];

/** The modules of addresses, by page and number of names. @type {Record<string, () => Promise<Page>>} */
const modules = {
	"0": () => import("./pages/start.js"),
	classes0: () => import("./pages/classes.js"),
	classes1: () => import("./pages/class.js"),
	classes2: () => import("./pages/object.js"),
	activity0: () => import("./pages/activity.js"),
	functions0: () => import("./pages/functions.js"),
	functions1: () => import("./pages/function.js"),
	packages0: () => import("./pages/packages.js"),
	packages1: () => import("./pages/package.js"),
	topology0: () => import("./pages/topology.js"),
};

const main = /** @type {HTMLElement} */ (document.getElementById("main"));
const lost = /** @type {HTMLElement} */ (document.getElementById("lost"));
let leaving = new AbortController();
let visits = 0;
/** Tries again what could not be shown. @type {(() => void) | null} */
let again = null;
const reload = () => location.reload();

/** Returns the parts of the address: the page with its names, and the filter. */
function placeOf() {
	const [path, query] = location.hash.replace(/^#\/?/, "").split(/\?(.*)/s);
	return { path: path.replace(/\/+$/, "").split("/").map(decoded), query: new URLSearchParams(query) };
}

/** Decodes a part of the address; one that somebody typed may be no code. @param {string} part */
function decoded(part) {
	try {
		return decodeURIComponent(part);
	} catch {
		return part;
	}
}

/**
 * Loads the module of a page. Only a new document helps if that fails: browsers do not ask for a script again, and
 * those of another version of the platform do not fit the ones that are there.
 * @param {string} key
 * @param {AbortSignal} signal
 * @returns {Promise<Page>}
 */
async function moduleOf(key, signal) {
	try {
		return await (modules[key] ?? missing)();
	} catch (error) {
		await send("GET", "/healthz", { signal }); // without the platform, the browser would show its own error page
		if (visits === 0) throw error; // the document is new
		reload();
		return new Promise(() => {});
	}
}

async function visit() {
	leaving.abort();
	leaving = new AbortController();
	const { signal } = leaving;
	const { path: [page, ...names], query } = placeOf();
	markPage();
	main.setAttribute("aria-busy", "true");
	main.inert = true; // the buttons of the page that the user has left
	const slow = setTimeout(() => put(main, h("p", { class: "calm" }, "Loading…")), 300);
	signal.addEventListener("abort", () => clearTimeout(slow));
	let content;
	const reader = user;
	again = null;
	try {
		const module = await moduleOf(page + names.length, signal);
		if (signal.aborted) return;
		content = await module.page({ names, query, signal });
	} catch (error) {
		if (signal.aborted) return;
		again = visit;
		content = error instanceof Failure && error.status === 401 ? h("div", null, h("h1", { tabindex: -1 }, "Log in to see this page"),
			problem(new Error(error.message)), button("Log in", enter, { class: "main" })) : h("div", null, h("h1", { tabindex: -1 }, "This page cannot be shown"), problem(error),
			h("button", { type: "button", click: error instanceof Failure ? visit : reload }, "Try again"));
	}
	clearTimeout(slow);
	if (signal.aborted) return;
	if (user !== reader) return void visit(); // who has logged in meanwhile may see more
	put(main, content);
	main.inert = false;
	main.removeAttribute("aria-busy");
	const title = main.querySelector("h1");
	document.title = title?.textContent ? `${title.textContent} – oaas` : "oaas";
	if (visits++ > 0) {
		scrollTo(0, 0);
		title?.focus(); // screen readers say where one is
	}
}

/** Marks the page in the menu. */
function markPage() {
	const { path: [page] } = placeOf();
	document.querySelectorAll("#menu a").forEach((a) => {
		if (a.getAttribute("href") === `#/${page}`) a.setAttribute("aria-current", "page");
		else a.removeAttribute("aria-current");
	});
}

/** @returns {Promise<Page>} */
async function missing() {
	return { page: () => h("div", null, h("h1", { tabindex: -1 }, "There is no such page"), h("p", null, h("a", { href: "#/" }, "Go to the start"))) };
}

/** Says that the platform does not answer, and asks until it does. */
connection.changed = (up) => {
	put(lost, !up && "The platform does not answer. The page goes on as soon as it does.");
	if (up) return again?.();
	const ask = setInterval(() => {
		if (connection.up) clearInterval(ask);
		else send("GET", "/healthz").catch(() => {});
	}, 2000);
};

async function start() {
	login.ask = askToken;
	login.changed = showUser;
	const [page, ...names] = placeOf().path;
	modules[page + names.length]?.().catch(() => {}); // meanwhile; the visit reports a failure
	await learn();
	await identify();
	showUser();
	const platform = /** @type {HTMLElement} */ (document.getElementById("platform"));
	platform.textContent = plain(location.host);
	addEventListener("hashchange", visit);
	if (unreached) awaitGateway();
	await visit();
	await chooseEnvironment().catch(() => {}); // the pages say if the platform does not answer
}

/** Adds the pages of the gateway behind a Package Manager as soon as it answers. */
function awaitGateway() {
	const known = new AbortController();
	void every(2000, known.signal, async () => {
		await learnGateway();
		if (unreached) return;
		known.abort();
		showUser();
		if (again || placeOf().path[0] === "") await visit(); // other pages may have forms that are being filled
	});
}

/** Has the user log in, and loads the page anew. */
async function enter() {
	const token = await askToken("You can see more with a token");
	if (!token) return;
	keepToken(token);
	location.reload();
}

/** Shows the pages that are for the user, and who that is. */
function showUser() {
	put(/** @type {HTMLElement} */ (document.getElementById("menu")),
		menu.filter((m) => !m.needs || has(m.needs)).map((m) => h("a", { href: `#/${m.path}` }, m.name)));
	markPage();
	const name = user.device ?? user.subject, roles = user.roles.map((r) => r.role + (r.package ? ` of ${r.package}` : "")).join(", ");
	const leave = () => { keepToken(""); location.reload(); };
	put(/** @type {HTMLElement} */ (document.getElementById("user")), tokenOf() ? [name && h("p", null, h("strong", null, plain(name))), roles && h("p", null, roles), button("Log out", leave, { class: "quiet" })]
		: user.protected ? button("Log in", enter, { class: "quiet" }) : null);
}

/** Lets the user choose whose classes the pages show. */
async function chooseEnvironment() {
	const names = await environments();
	if (names.length === 0) return;
	const choice = h("select", { change: () => { location.search = choice.value ? `?env=${encodeURIComponent(choice.value)}` : ""; } },
		["", ...names].map((name) => h("option", { value: name, selected: name === environment }, name || "default")));
	put(/** @type {HTMLElement} */ (document.getElementById("environment")), field("Environment", choice));
}

document.getElementById("skip")?.addEventListener("click", () => main.querySelector("h1")?.focus());
// From a table, "/" leads to its filter. Elsewhere it would disturb those who speak to their computer.
main.addEventListener("keydown", (e) => {
	const search = /** @type {HTMLElement | null} */ (main.querySelector("input[type=search]"));
	if (e.key !== "/" || !search || !document.activeElement?.matches(".long, .long a, .long button")) return;
	e.preventDefault();
	search.focus();
});
addEventListener("unhandledrejection", (e) => { // such as of a click while the platform is away
	if (!(e.reason instanceof Failure)) return;
	e.preventDefault();
	say(e.reason.message, { bad: true });
});
start().catch((error) => {
	again = reload;
	put(main, h("h1", null, "The console cannot start"), problem(error), h("button", { type: "button", click: reload }, "Try again"));
	main.removeAttribute("aria-busy");
});
