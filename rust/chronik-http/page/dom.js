// Makes elements and brings shown ones up to date. A string only ever becomes a text node or an attribute's value.

/** @typedef {Node | string | number | false | null | undefined | Child[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Attributes */

/**
 * @param {string} name a tag and its classes, as in `span.badge.good`
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function element(name, attributes, ...children) {
  const [tagName, ...classes] = name.split(".");
  const made = document.createElement(tagName);
  made.classList.add(...classes);
  for (const [key, value] of Object.entries(attributes)) {
    if (value != null && value !== false) made.setAttribute(key, value === true ? "" : String(value));
  }
  /** @param {Child} child */
  const add = (child) => {
    if (Array.isArray(child)) child.forEach(add);
    else if (child || child === 0) made.append(child instanceof Node ? child : String(child));
  };
  add(children);
  return made;
}

/** @type {(name: string, ...children: Child[]) => HTMLElement} */
export const tag = (name, ...children) => element(name, {}, ...children);

/** @param {string} selector of an element in index.html */
export const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/** Children by their `data-key`, or else by their tag, first class and order. @param {Element} parent */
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
 * Changes only what differs, so that focus, scroll positions and what was typed stay.
 * An element with `data-fixed` is left alone for as long as its key is the same.
 * @param {Element} shown
 * @param {Element} wanted
 */
export function patch(shown, wanted) {
  const [before, after] = [keyed(shown), keyed(wanted)];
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

/** @param {Element} shown @param {Element} wanted */
function update(shown, wanted) {
  if (shown.hasAttribute("data-fixed") || shown.isEqualNode(wanted)) return;
  for (const name of shown.getAttributeNames()) if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  for (const { name, value } of wanted.attributes) shown.setAttribute(name, value);
  patch(shown, wanted);
}
