// UI state. The URL holds the view and its parameters; session storage holds the theme and the schemas.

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

/** Returns the URL of the current view with some parameters changed. @param {Query} changes */
export const changed = (changes) => address(route().view, { ...route().choices, ...changes });

/** @type {Record<string, string | undefined>} */
export const stored = (() => {
  try {
    return sessionStorage;
  } catch {
    // A browser that blocks cookies also blocks session storage. Values then last until the page is reloaded.
    return {};
  }
})();
