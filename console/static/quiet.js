// What need not be asked again, as nothing has happened in a class.

/** Time in ms for which an answer holds at most: grids of earlier releases do not say what happens. */
const longest = 60_000;

/** When something has happened in a class, by its name, and when that was in an unknown one. @type {Map<string, number>} */
const last = new Map();
let anywhere = 0;
let live = false;

/** Tells whether the page knows of all that happens. @param {boolean} now */
export function following(now) {
	live = now;
	anywhere = performance.now();
}

/**
 * Notes where something has happened: in the class of a call, and in that of the event that has caused it.
 * @param {{class?: string, message?: string, missed?: number}[]} all
 */
export function happened(all) {
	const now = performance.now();
	for (const a of all) {
		if (a.missed) anywhere = now;
		for (const cls of [a.class, / of ([^\s/]+)/.exec(a.message ?? "")?.[1]]) if (cls) last.set(cls, now);
	}
}

/**
 * Returns a function that asks about a class. While the page knows of all that happens, it keeps the answer that there
 * is nothing until something happens in the class. So a page can look often, also at hundreds of classes.
 * @template T
 * @param {(cls: string) => Promise<T>} ask
 * @param {(answer: T) => boolean} nothing
 * @returns {(cls: string) => Promise<T>}
 */
export function unlessQuiet(ask, nothing) {
	/** @type {Map<string, {at: number, answer: T}>} */
	const quiet = new Map();
	return async (cls) => {
		const now = performance.now(), known = quiet.get(cls);
		if (live && known && known.at > Math.max(anywhere, last.get(cls) ?? 0, now - longest)) return known.answer;
		const answer = await ask(cls);
		if (nothing(answer)) quiet.set(cls, { at: now, answer });
		else quiet.delete(cls);
		return answer;
	};
}
