// What the user has chosen: the view is in the address, theme and schemas are in the storage of the browser's tab.

import { withQuery } from "./api.js";

/** @import { Query } from "./api.js" */
/** @typedef {Record<string, string | undefined>} Choices */
/** @typedef {(choices: Choices) => Promise<import("./dom.js").Child>} View */

/** @returns {{view: string, choices: Choices}} */
export function route() {
  const [view, ...query] = location.hash.replace(/^#\/?/, "").split("?");
  return { view, choices: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

/** @param {string} view @param {Query} choices */
export const address = (view, choices = {}) => withQuery(`#/${view}`, choices);

/** The address of this view with other choices. @param {Query} changes */
export const changed = (changes) => address(route().view, { ...route().choices, ...changes });

/** @type {Record<string, string | undefined>} */
export const stored = (() => {
  try {
    return sessionStorage;
  } catch {
    // A browser that blocks cookies blocks this too; choices then last until the page is loaded again.
    return {};
  }
})();
