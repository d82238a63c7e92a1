package console_test

import (
	"testing"

	"github.com/hpcclab/oaas-go/console/browser"
)

// The pages ask again about a class only if something may have happened there.
func TestQuiet(t *testing.T) {
	p := browser.Open(t, start(t, 0)+"/ui/#/classes") // which does not follow what happens itself
	const script = `import("./quiet.js").then(async ({ following, happened, unlessQuiet }) => {
		let asked = "";
		const ask = unlessQuiet(async (cls) => { asked += cls; return cls === "full" ? 1 : 0; }, (found) => found === 0);
		const later = () => new Promise((done) => setTimeout(done, 2)); // the clock of a browser is not exact
		const look = async () => {
			await later();
			for (const cls of ["a", "b", "full"]) await ask(cls);
			await later();
			asked += " ";
		};
		await look(); // nobody says what happens
		await look();
		following(true);
		await look();
		await look();
		happened([{ class: "a" }]);
		await look();
		happened([{ class: "x", message: "oaas.entry.updated of b/1 total" }]);
		await look();
		happened([{ missed: 3 }]);
		await look();
		following(false);
		await look();
		return asked;
	})`
	if got, want := browser.Get[string](p, script), "abfull abfull abfull full afull bfull abfull abfull "; got != want {
		t.Errorf("asked about %q, want %q", got, want)
	}
}

// A class that could not be asked about the calls of its objects is asked again.
func TestFailureIsNotQuiet(t *testing.T) {
	p := browser.Open(t, start(t, 0)+"/ui/#/classes")
	const script = `Promise.all([import("./quiet.js"), import("./bulk.js")]).then(async ([{ following }, { bulkCalls }]) => {
		const send = window.fetch, page = new AbortController();
		let asked = 0;
		const call = { id: "1", method: "m", status: "succeeded", created: "2026-01-02T03:04:05Z", where: "true", calls: { matching: 1, made: 1, succeeded: 1, failed: 0, cancelled: 0 } };
		window.fetch = async (to, how) => {
			if (!String(to.url ?? to).includes("/bulk-calls")) return send(to, how);
			return asked++ ? Response.json({ calls: [call] }) : Response.json({ error: { code: "INTERNAL", message: "no" } }, { status: 500 });
		};
		following(true);
		const { element } = bulkCalls(() => ["a.b"], 10, page.signal);
		for (const end = performance.now() + 10_000; element.hidden && performance.now() < end;) await new Promise((done) => setTimeout(done, 10));
		page.abort();
		window.fetch = send;
		return asked > 1 && !element.hidden;
	})`
	if !browser.Get[bool](p, script) {
		t.Error("the calls are not shown")
	}
}
