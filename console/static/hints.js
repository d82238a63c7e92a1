// Why a filter finds nothing, or other objects than were meant, as far as the first objects of the class show it.

import { at, get } from "./api.js";
import { reserved } from "./numbers.js";
import { bytesOf, kindOf, textOf } from "./text.js";

const texts = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/g;

/**
 * Reports whether a condition compares something to a name, which may be meant as a text: city == Oslo finds the
 * objects that have neither entry.
 * @param {string} where
 */
export const comparesNames = (where) => /[=<>]\s*(?!(true|false|null)\b)[a-z_]/i.test(where.replace(texts, '""'));

/**
 * Returns a sentence for each entry in a condition that the objects lack, or that has values of another type.
 * @param {string} cls
 * @param {string} where
 * @param {AbortSignal} signal
 */
export async function hints(cls, where, signal) {
	/** @type {{objects: import("./objects.js").Row[]}} */
	const { objects } = await get(at`/api/class/${cls}/_/objects?limit=100&values=120`, signal);
	if (objects.length === 0) return [];
	const entries = Map.groupBy(objects.flatMap((o) => o.entries), (e) => e.key), code = where.replace(texts, '""');
	const first = objects.length > 1 ? `The first ${objects.length} objects have` : "The only object has";
	return [...new Set(code.match(/(?<![\w.])[a-z_]\w*\b(?!\s*[("])/gi))].flatMap((name) => {
		const key = name.toLowerCase(), values = entries.get(key);
		if (reserved.test(name) || /^(id|version|entries)$/.test(key) || new RegExp(`\\(\\s*${name}\\s*,`).test(code)) return []; // the last is that of a loop
		if (!values) {
			const near = [...entries.keys()].find((other) => alike(key, other));
			const meant = new RegExp(`([=<>]|\\bin\\s*\\[[^\\]]*)\\s*\\b${name}\\b`).test(code) ? ` A text is written in quotes: "${name}".` : near ? ` Did you mean ${near}?` : "";
			return `${first} no entry ${key}.${meant}`;
		}
		const literal = new RegExp(`\\b${name}\\s*(?:[=<>]=|[<>])\\s*(""|-?\\d|true\\b|false\\b)`).exec(code)?.[1];
		const kinds = values.map((e) => (e.size > 120 ? "" : kindOf(textOf(bytesOf(e.data)) ?? ""))); // the beginning does not tell
		if (!literal || kinds.includes("") || kinds.includes(kindOf(literal))) return [];
		return `${key} is compared with a value of the type ${kindOf(literal)}. ${first} the type ${[...new Set(kinds)].join(" or ")} there.`;
	});
}

/**
 * Reports whether a name is the beginning of a key, or differs from it by two letters at most, in one place.
 * @param {string} name
 * @param {string} key
 */
function alike(name, key) {
	const shorter = Math.min(name.length, key.length);
	let same = 0, end = 0;
	while (same < shorter && name[same] === key[same]) same++;
	while (same + end < shorter && name.at(-1 - end) === key.at(-1 - end)) end++;
	return name.length > 2 && (same === name.length || Math.max(name.length, key.length) - same - end <= 2);
}
