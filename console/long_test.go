package console_test

import (
	"testing"

	"github.com/hpcclab/oaas-go/console/browser"
)

// TestLongTable scrolls through a list that is higher than browsers can show at once.
func TestLongTable(t *testing.T) {
	p := browser.Open(t, start(t, 0))
	p.Sees("Nothing is deployed yet")
	browser.Get[bool](p, `import("./rows.js").then(({ longTable }) => {
		const list = longTable("Long", [{ name: "Row", cell: (i) => i }], { count: () => window.rows ?? 5_000_000, item: (i) => i, key: String });
		document.getElementById("main").replaceChildren(list.element);
		window.list = list;
		return true;
	})`)
	const box = `document.querySelector(".long")`
	// The rows that can be seen, below the titles.
	const rows = `(() => {
		const { top, bottom } = ` + box + `.getBoundingClientRect();
		return [...document.querySelectorAll(".long tbody:not([aria-hidden]) tr")].filter((row) => {
			const at = row.getBoundingClientRect();
			return at.top > top + 16 && at.bottom < bottom + 16;
		}).map((row) => Number(row.textContent));
	})()`
	shows := func(condition string) {
		t.Helper()
		p.Until(`((rows) => rows.length > 9 && rows.every((row, i) => row === rows[0] + i) && (` + condition + `))(` + rows + `)`)
	}
	shows("rows[0] <= 1")
	browser.Get[float64](p, box+".scrollTop = 1e9")
	shows("rows.at(-1) === 4_999_999")
	browser.Get[float64](p, box+".scrollTop -= 320") // ten rows
	shows("rows.at(-1) === 4_999_989")
	browser.Get[float64](p, box+".scrollTop = "+box+".scrollHeight / 2")
	shows("Math.abs(rows[0] - 2_500_000) < 1000")
	// On a busy machine, the list comes to rest between a jump and its event.
	browser.Get[float64](p, box+".scrollTop = 1e9")
	shows("rows.at(-1) === 4_999_999")
	browser.Get[bool](p, `(() => {
		const box = `+box+`, later = setTimeout;
		let rest;
		window.setTimeout = (then) => { rest = then; };
		box.dispatchEvent(new Event("scroll"));
		window.setTimeout = later;
		box.scrollTop = box.scrollHeight / 2;
		rest();
		return true;
	})()`)
	shows("Math.abs(rows[0] - 2_500_000) < 1000")
	// Once the list has come to rest, small steps are as long as in other lists.
	if !browser.Get[bool](p, `(async () => {
		const box = `+box+`, frame = () => new Promise(requestAnimationFrame);
		for (let i = 0; i < 100; i++) {
			const was = list.top();
			box.scrollTop += 64;
			await frame();
			await frame();
			if (list.top() === was + 2) return true;
			await new Promise((rested) => setTimeout(rested, 250)); // as long as steps follow each other, it does not rest
		}
		return false;
	})()`) {
		t.Error("a step of two rows is always another one")
	}
	shows("rows.includes(list.top() + 2)")
	browser.Get[bool](p, "list.go(123_456), true")
	shows("rows.includes(123_460) && list.top() === 123_456")
	browser.Get[float64](p, box+".scrollTop = 0")
	shows("rows[0] <= 1")

	// Browsers count the pixels of the screen, of which phones and enlarged pages have more.
	browser.Get[bool](p, `(Object.defineProperty(window, "devicePixelRatio", { value: 4 }), list.draw(), true)`)
	p.Until(box + ".scrollHeight < 2 ** 25 / 4")
	browser.Get[float64](p, box+".scrollTop = 1e9")
	shows("rows.at(-1) === 4_999_999")
	browser.Get[float64](p, box+".scrollTop = "+box+".scrollHeight / 2")
	shows("Math.abs(rows[0] - 2_500_000) < 1000")

	// The list becomes shorter, and longer again.
	for _, n := range []string{"1_000", "2_000_000", "0", "5_000_000"} {
		browser.Get[float64](p, "(list.draw(), window.rows = "+n+")")
		if n != "0" {
			shows("rows.at(-1) < " + n)
		}
	}
	p.Fine()
}
