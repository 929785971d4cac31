// Helpers for formatting numbers, grouping lists and creating elements.
/** @import { Item } from "./types" */

/** @param {number} number @param {string} singular */
export function count(number, singular, plural = `${singular}s`) {
  return `${number.toLocaleString("en")} ${number === 1 ? singular : plural}`;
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

/**
 * Returns the time under which the event list shows an item. A failed request is listed when it failed, so that it
 * follows its cause: a fetch may have waited long before a node was killed.
 * @param {Item} item
 * @returns {number}
 */
export const listedAt = (item) => item.listedAt ?? (item.request && item.colour === "error" ? item.to : item.from);

/** @param {Item[]} items */
export const inListOrder = (items) => items.sort((a, b) => listedAt(a) - listedAt(b));

/** @template T, K @param {T[]} values @param {(value: T) => K} keyOf @returns {Map<K, T[]>} */
export function groupBy(values, keyOf) {
  const groups = new Map();
  for (const value of values) {
    const key = keyOf(value);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(value);
  }
  return groups;
}

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Strings become text, never HTML. @param {string} tag @param {(Node | string)[]} children */
export function element(tag, ...children) {
  const created = document.createElement(tag);
  created.append(...children);
  return created;
}
