// Creates DOM elements and updates rendered ones. Strings become text nodes or attribute values, never HTML.

/** @typedef {Node | string | number | false | null | undefined | Child[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Attributes */

/**
 * @param {string} name a tag and its classes, as in `span.badge.good`
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function element(name, attributes, ...children) {
  const [tagName, ...classes] = name.split(".");
  const created = document.createElement(tagName);
  created.classList.add(...classes);
  for (const [key, value] of Object.entries(attributes)) {
    if (value != null && value !== false) created.setAttribute(key, value === true ? "" : String(value));
  }
  /** @param {Child} child */
  const add = (child) => {
    if (Array.isArray(child)) child.forEach(add);
    else if (child || child === 0) created.append(child instanceof Node ? child : String(child));
  };
  add(children);
  return created;
}

/** @type {(name: string, ...children: Child[]) => HTMLElement} */
export const tag = (name, ...children) => element(name, {}, ...children);

/** @param {string} selector of an element in index.html */
export const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/** Indexes child nodes by tag, `data-key` (or else first class) and order of occurrence. @param {Element} parent */
function keyed(parent) {
  const seen = new Map();
  return new Map(
    [...parent.childNodes].map((node) => {
      const key = `${node.nodeName} ${node instanceof HTMLElement && (node.dataset.key ?? node.classList[0])}`;
      seen.set(key, (seen.get(key) ?? 0) + 1);
      return [`${key} ${seen.get(key)}`, node];
    }),
  );
}

/**
 * Updates only the nodes that differ, which preserves focus, scroll positions and typed input.
 * An element with `data-fixed` is not updated while its key stays the same.
 * @param {Element} shown
 * @param {Element} desired
 */
export function patch(shown, desired) {
  const [before, after] = [keyed(shown), keyed(desired)];
  for (const [key, node] of before) if (!after.has(key)) node.remove();
  let next = shown.firstChild;
  for (const [key, node] of after) {
    const old = before.get(key);
    if (old === next) next = old.nextSibling;
    else shown.insertBefore(old ?? node, next);
    if (old instanceof Element && node instanceof Element) update(old, node);
    else if (old && old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  }
}

/** @param {Element} shown @param {Element} desired */
function update(shown, desired) {
  if (shown.hasAttribute("data-fixed") || shown.isEqualNode(desired)) return;
  for (const name of shown.getAttributeNames()) if (!desired.hasAttribute(name)) shown.removeAttribute(name);
  for (const { name, value } of desired.attributes) shown.setAttribute(name, value);
  patch(shown, desired);
}
