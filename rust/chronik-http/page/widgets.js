// UI components and formatters shared by the views.

import { element, tag } from "./dom.js";
import { address, changed, route } from "./session.js";

/** @import { Attributes, Child } from "./dom.js" */

/** The node returns this many list rows per request. */
const PAGE_ROWS = 100;
const NUMBERS = new Intl.NumberFormat("en");

/** @param {number | null} value */
export const number = (value) => (value == null ? "–" : NUMBERS.format(value));

/** @param {number} amount @param {string} noun */
export const count = (amount, noun) => `${number(amount)} ${noun}${amount === 1 ? "" : "s"}`;

/** @param {number | null} bytes */
export function size(bytes) {
  if (bytes == null) return "–";
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${number(Number((bytes / 1024 ** power).toFixed(1)))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {Child} text @param {string} view @param {import("./api.js").Query} [choices] */
export const link = (text, view, choices) => element("a", { href: address(view, choices) }, text);

/** @param {Child} text @param {"good" | "warn" | "bad" | "plain"} tone */
export const badge = (text, tone = "plain") => tag(`span.badge.${tone}`, text);

/** @param {Child[]} text */
export const note = (...text) => tag("p.note", text);

/** @param {[label: string, value: Child][]} figures */
export const cards = (...figures) =>
  tag("dl.cards", ...figures.map(([label, value]) => tag("div", tag("dt", label), tag("dd", value))));

/** @param {string} current @param {Record<string, string>} addresses by label */
export function tabs(current, addresses) {
  const links = Object.entries(addresses).map(([label, href]) =>
    element("a", { href, "aria-current": label === current && "page" }, label),
  );
  return element("nav.tabs", { "aria-label": "Views" }, links);
}

/** An input bound to a URL parameter. @param {string} label @param {string} name @param {Attributes} attributes */
export const field = (label, name, attributes) =>
  tag("label", label, element("input", { name, value: route().choices[name], autocomplete: "off", ...attributes }));

export const search = () =>
  field("Search", "search", { type: "search", placeholder: "Filter by name", maxlength: 255 });

/**
 * @param {string} label @param {string} name @param {Record<string, string>} labels by value
 * @param {string} chosen @param {string} resets the URL parameters that a change clears
 */
export function dropDown(label, name, labels, chosen, resets = "") {
  const options = Object.entries(labels).map(([value, text]) =>
    element("option", { value, selected: value === chosen }, text),
  );
  return tag("label", label, element("select", { name, "data-resets": resets }, options));
}

/** @param {string} label @param {string} name */
export const checkbox = (label, name) =>
  field(label, name, { type: "checkbox", value: "true", checked: route().choices[name] === "true" });

/**
 * @template Row
 * @param {string} noun what the rows are, in the plural
 * @param {Row[]} rows
 * @param {Record<string, (row: Row) => Child>} columns cell renderers by heading. A "#" prefix marks a numeric
 *   column. The first column identifies the row.
 */
export function table(noun, rows, columns) {
  if (!rows.length) return tag("p.panel.empty", `No ${noun}${route().choices.search ? " match the search" : ""}.`);
  const layout = Object.entries(columns).map(([heading, cell]) => {
    return { label: heading.replace("#", ""), kind: heading.startsWith("#") ? "figure" : "text", cell };
  });
  const body = rows.map((row) => {
    const cells = layout.map(({ label, kind, cell }) => element(`td.${kind}`, { "data-label": label }, cell(row)));
    return element("tr", { "data-key": cells[0].textContent }, cells);
  });
  const head = tag("tr", ...layout.map(({ label, kind }) => tag(`th.${kind}`, label)));
  return element("table.panel", { "aria-label": noun, "data-key": noun }, tag("thead", head), tag("tbody", body));
}

/**
 * A pagination link, disabled if `changes` is false.
 * @param {string} label
 * @param {import("./api.js").Query | false} changes
 */
export const step = (label, changes) =>
  element("a.button", { href: changed(changes || {}), "aria-disabled": !changes && "true" }, label);

/**
 * Renders the row range and pagination links, or nothing if the whole list is shown.
 * @param {number} shown
 * @param {number} total
 */
export function pager(shown, total) {
  const start = Number(route().choices.start ?? 0);
  if (shown >= total && !start) return null;
  return tag(
    "div.pager",
    note(shown ? `${number(start + 1)}–${number(start + shown)}` : "None", ` of ${number(total)}`),
    step("Previous", start > 0 && { start: Math.max(0, Math.min(start, total) - PAGE_ROWS) }),
    step("Next", start + shown < total && { start: start + shown }),
  );
}

/**
 * Reports how many items a list without pagination omits.
 * @param {number} shown
 * @param {number} total
 * @param {string} noun
 */
export const omittedNote = (shown, total, noun) =>
  total > shown && note(`${count(total - shown, `more ${noun}`)} not shown.`);
