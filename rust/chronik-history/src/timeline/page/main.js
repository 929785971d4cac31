// Renders the heading, the filters, the lane labels, the event list and the note about omitted data.
/** @import { Lane } from "./types" */
import { memberships, rebalances } from "./coordinators.js";
import { renderListEntry } from "./details.js";
import { chart, repaint, view } from "./draw.js";
import { anomalies, end, eventsOf, failures, header, requests, unreadable } from "./events.js";
import { byId, byName, count, duration, element, groupBy, inListOrder } from "./helpers.js";
import { select, showRange, zoomToSelected } from "./input.js";
import { layOut, nodeIds } from "./lanes.js";
import { leaderships } from "./leaders.js";

const LISTED_MAX = 400;

/** @param {string} id */
const field = (id) => /** @type {HTMLInputElement} */ (byId(id));

function fillHeading() {
  document.title = byId("title").textContent = header.title || "Cluster timeline";
  const errors = requests.filter((item) => item.colour === "error").length;
  const summary = [
    "chronik timeline",
    header.unix_ms && new Date(header.unix_ms).toLocaleString(),
    duration(end),
    count(nodeIds.length, "node"),
    `${count(requests.length, "request")}, ${count(errors, "error")}`,
    eventsOf("history").length && !anomalies.length && "no anomalies in the history",
  ];
  byId("summary").textContent = summary.filter(Boolean).join(" · ");
  for (const [name, items] of groupBy([...failures, ...anomalies], (item) => item.label ?? item.title)) {
    const button = element("button", items.length > 1 ? `${name} × ${items.length}` : name);
    button.onclick = () => {
      select(items[(items.indexOf(view.selected[0]) + 1) % items.length]);
      if (items[0].parts) zoomToSelected();
    };
    byId("findings").append(button);
  }
}

function fillFilters() {
  const named = [...requests, ...memberships, ...rebalances];
  const partitions = requests.flatMap((item) => item.request?.partitions ?? []);
  const choices = {
    topic: [...leaderships, ...partitions].map((of) => of.topic),
    group: named.map((item) => item.group),
    client: named.map((item) => item.client),
  };
  for (const [id, all] of Object.entries(choices)) {
    const names = [...new Set(all)].flatMap((name) => name || []).sort(byName);
    const options = new DocumentFragment();
    for (const name of names) options.append(new Option(name, name));
    field(id).append(options);
    field(id).disabled = !names.length;
  }
}

/** @param {Lane} lane @param {number} index @param {Lane[]} lanes */
function laneLabel(lane, index, lanes) {
  const names = lane.tracks.map((track) => {
    const name = element("small", track.name);
    name.style.height = `${track.rows.length * track.rowHeight + 2}px`;
    return name;
  });
  if (lane.section === "Topics" && !names.length) names.push(element("small", "no activity"));
  const label = element("div", element("b", lane.name), element("div", ...names));
  label.className = "lane";
  label.title = lane.name;
  label.style.height = `${lane.height}px`;
  return lanes[index - 1]?.section === lane.section ? [label] : [element("h2", lane.section), label];
}

/** @param {number} lanes @param {number} entries */
function describeOmitted(lanes, entries) {
  /** @param {number | undefined} number @param {string} singular @param {string} [plural] */
  const countIfAny = (number, singular, plural) => (number ? [count(number, singular, plural)] : []);
  const parts = [
    countIfAny(header.requests_left_out, "older request"),
    countIfAny(header.changes_left_out, "older event"),
    ...eventsOf("history").flatMap((history) => [
      countIfAny(history.operations_left_out, "operation", "operations (sampled evenly)"),
      countIfAny(history.changes_left_out, "fault or leader change", "faults and leader changes"),
      countIfAny(history.anomalies_left_out, "anomaly", "anomalies"),
    ]),
    countIfAny(unreadable, "unreadable line"),
    countIfAny(lanes, "lane", "lanes (use a filter)"),
    countIfAny(entries, "list entry", "list entries (use a filter)"),
  ].flat();
  return parts.length ? `Not shown: ${parts.join("; ")}.` : "";
}

function applyFilters() {
  const [topic, group, client, text] = ["topic", "group", "client", "search"].map((id) => field(id).value);
  const filter = { topic, group, client, search: text.trim().toLowerCase(), errors: field("errors").checked };
  const layout = layOut(filter);
  view.lanes = layout.lanes;
  view.requests = layout.requests;
  byId("lanes").replaceChildren(...layout.lanes.flatMap(laneLabel));
  byId("shown").textContent = count(layout.requests.length, "request");
  byId("listed").textContent =
    filter.search || filter.errors ? count(layout.listed.length, "match", "matches") : "Events";
  byId("left-out").textContent = describeOmitted(layout.lanesLeftOut, layout.listed.splice(LISTED_MAX).length);
  byId("list").replaceChildren(...inListOrder(layout.listed).map((item) => renderListEntry(item, select)));
  repaint();
}

fillHeading();
fillFilters();
applyFilters();
showRange(0, end);
select(anomalies[0]);
document.oninput = applyFilters;
new ResizeObserver(repaint).observe(chart);
matchMedia("(prefers-color-scheme: dark)").onchange = repaint;
