// Words for numbers, lists by key, and elements.
/** @import { Item } from "./types" */

/** @param {number} number @param {string} one */
export function count(number, one, many = `${one}s`) {
  return `${number.toLocaleString("en")} ${number === 1 ? one : many}`;
}

/** @param {number} us */
export const seconds = (us, digits = 3) => `${(us / 1e6).toFixed(digits)} s`;

/** @param {number} us */
export function duration(us) {
  if (us < 1000) return `${Math.round(us)} µs`;
  return us < 1e6 ? `${(us / 1000).toFixed(1)} ms` : seconds(us, 2);
}

/** @param {number} value @param {number} low @param {number} high */
export const clamp = (value, low, high) => Math.max(low, Math.min(high, value));

export const byName = new Intl.Collator("en", { numeric: true }).compare;

/** @param {Item[]} items */
export const inOrder = (items) => items.sort((a, b) => a.from - b.from);

/** @template T, K @param {T[]} things @param {(thing: T) => K} keyOf @returns {Map<K, T[]>} */
export function groupBy(things, keyOf) {
  const groups = new Map();
  for (const thing of things) {
    const key = keyOf(thing);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(thing);
  }
  return groups;
}

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Strings become text, never HTML. @param {string} tag @param {(Node | string)[]} children */
export function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}
