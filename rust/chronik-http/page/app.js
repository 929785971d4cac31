// Renders the view that the URL selects and refreshes it periodically.

import { ApiError, messageOf } from "./api.js";
import { configs, quotas } from "./configs.js";
import { find, patch, tag } from "./dom.js";
import { group, groups } from "./groups.js";
import { overview } from "./overview.js";
import { records } from "./records.js";
import { address, changed, route, stored } from "./session.js";
import { subjects, subject as subjectVersions } from "./subjects.js";
import { topic, topics } from "./topics.js";

const REFRESH_MS = 2000;
const MAX_REFRESH_MS = 15_000;
/** To spare a slow node, the next refresh waits this many times as long as the last one took. */
const BACKOFF_FACTOR = 4;
const INPUT_DEBOUNCE_MS = 200;

const VIEWS = new Map(
  Object.entries({
    "": overview,
    topics,
    topic,
    records,
    groups,
    group,
    subjects,
    subject: subjectVersions,
    quotas,
    configs,
  }),
);
const SECTIONS = new Map(Object.entries({ topic: "topics", records: "topics", group: "groups", subject: "subjects" }));

const main = find("main");
let timer = 0;
let newestRequest = 0;
let isPaused = false;
/** The view, and the topic, group or subject, that `main` shows. */
let shown = "";

/** Returns the status text if automatic refresh is paused, otherwise null. */
function pauseReason() {
  if (isPaused || document.hidden) return "Paused";
  if (getSelection()?.isCollapsed === false) return "Paused: text selected";
  return main.querySelector(".record[open], .record :focus-visible") && "Paused: record selected";
}

/** @param {string} text */
function setStatus(text) {
  patch(find("#status"), tag("span", text));
  find("#status").dataset.state = text;
}

/** @param {boolean} paused */
function setPaused(paused) {
  isPaused = paused;
  find("#pause").textContent = paused ? "Resume" : "Pause";
}

/** @param {boolean} byUser true if the user triggered the refresh, false if the timer did */
async function refresh(byUser) {
  clearTimeout(timer);
  const [request, began] = [++newestRequest, performance.now()];
  const mayRender = () => request === newestRequest && (byUser || !pauseReason());
  const { view, choices } = route();
  const subject = address(view, { kind: choices.kind, name: choices.name, version: choices.version });
  if (byUser) main.ariaBusy = "true";
  try {
    const load = VIEWS.get(view);
    if (!load) throw new ApiError("page not found; select a section above", 404);
    if (mayRender()) {
      const content = await load(choices);
      if (mayRender()) show(subject, content);
    }
  } catch (error) {
    if (!(error instanceof ApiError)) reportError(error);
    if (request === newestRequest) showError(subject, error);
  }
  if (request !== newestRequest) return;
  main.ariaBusy = null;
  setStatus(pauseReason() ?? (find("#error").hidden ? "Live" : "Retrying"));
  const backoff = Math.min(MAX_REFRESH_MS, BACKOFF_FACTOR * (performance.now() - began));
  timer = setTimeout(refresh, Math.max(REFRESH_MS, backoff), false);
}

/** @param {string} subject @param {import("./dom.js").Child} content */
function show(subject, content) {
  const hasMoved = shown !== "" && shown !== subject;
  if (hasMoved) main.replaceChildren();
  patch(main, tag("main", content));
  if (hasMoved) {
    main.focus();
    scrollTo(0, 0);
  }
  shown = subject;
  find("#error").hidden = true;
  document.title = `${main.querySelector("h1")?.textContent ?? "Error"} · chronik`;
}

/** @param {string} subject @param {unknown} error */
function showError(subject, error) {
  const status = error instanceof ApiError ? error.status : 0;
  // Each further request would open the browser's login dialog again.
  if (status === 401) setPaused(true);
  const isGone = [401, 403, 404].includes(status);
  if (isGone || subject !== shown) show(subject, null);
  patch(find("#error"), tag("p", messageOf(error), main.hasChildNodes() && ". The data below is out of date."));
  find("#error").hidden = false;
}

function navigate() {
  const { view, choices } = route();
  const section = address(SECTIONS.get(choices.kind ?? view) ?? view);
  for (const link of find("nav").querySelectorAll("a")) link.ariaCurrent = link.hash === section ? "page" : null;
  // Discard typed input, so that the fields show the values from the URL.
  for (const form of document.forms) form.reset();
  refresh(true);
}

// A named field sets the URL parameter of that name and clears the parameters listed in its `data-resets`.
main.addEventListener("input", (event) => {
  const field = /** @type {HTMLInputElement} */ (event.target);
  if (field.name) {
    if (!field.reportValidity()) return;
    const resets = (field.dataset.resets ?? "start").split(" ");
    for (const other of main.querySelectorAll("input")) if (resets.includes(other.name)) other.value = "";
    const value = field.type === "checkbox" && !field.checked ? null : field.value;
    const changes = Object.fromEntries([...resets.map((name) => [name, null]), [field.name, value]]);
    history.replaceState(null, "", changed(changes));
  }
  newestRequest++;
  clearTimeout(timer);
  timer = setTimeout(refresh, INPUT_DEBOUNCE_MS, true);
});
main.addEventListener("submit", (event) => event.preventDefault());

addEventListener("keydown", (event) => {
  const search = main.querySelector("input[type=search]");
  const isTyping = event.target instanceof Element && event.target.matches("input:not([type=checkbox]), textarea");
  if (event.key === "/" && search instanceof HTMLElement && !isTyping) {
    event.preventDefault();
    search.focus();
  }
});

find("#pause").addEventListener("click", () => {
  setPaused(!isPaused);
  if (isPaused) setStatus("Paused");
  else refresh(true);
});

find("#theme").addEventListener("click", () => {
  const isDark = stored.theme ? stored.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  stored.theme = isDark ? "light" : "dark";
  find("html").style.colorScheme = stored.theme;
});

find("html").style.colorScheme = stored.theme ?? "";
addEventListener("hashchange", navigate);
navigate();
