// Filters the items and lays them out in lanes and in the event list.
/** @import { Filter, Item, Lane, TopicActivity, Track } from "./types" */
import { memberships, rebalances, schemaChanges, transactions } from "./coordinators.js";
import {
  anomalies,
  end,
  eventsOf,
  failedPartitions,
  failures,
  faults,
  logs,
  marks,
  outages,
  requests,
} from "./events.js";
import { byName, groupBy, inOrder } from "./helpers.js";
import { aggregate, elections, leaderships, leadershipsOf, readsAtFollower } from "./leaders.js";
import { topicActivities } from "./topics.js";

export const HEADING_PX = 24;
const LANES_PER_SECTION_MAX = 200;
const ROWS_MAX = 3;
const SPAN_ROWS_MAX = 50;
/** With more topics, writes, reads and errors share one row per topic. */
const DETAILED_TOPICS_MAX = 5;
/** The approximate width of a character, in microseconds, when the whole run is shown. */
const CHARACTER_US = end / 120;

export const nodeIds = [
  ...new Set([...eventsOf("node"), ...requests, ...leaderships, ...logs].flatMap((of) => of.node ?? [])),
].sort((a, b) => a - b);

/**
 * Distributes items over the rows of a track. Bars have no labels; notes reserve space for theirs.
 * @param {string} name
 * @param {"bars" | "spans" | "notes"} style
 * @param {Item[]} items
 * @returns {Track}
 */
function trackOf(name, style, items = []) {
  /** @type {Item[][]} */
  const rows = [];
  /** @type {number[]} */
  const ends = [];
  for (const item of inOrder(items)) {
    const space = style === "notes" ? Math.min(end / 3, ((item.label ?? item.title).length + 2) * CHARACTER_US) : 0;
    const goesLeft = item.from + space > end;
    let row = ends.findIndex((taken) => taken <= item.from - (goesLeft ? space : 0));
    if (row < 0)
      row =
        rows.length < (style === "spans" ? SPAN_ROWS_MAX : ROWS_MAX)
          ? rows.push([]) - 1
          : ends.indexOf(Math.min(...ends));
    rows[row].push(item);
    ends[row] = Math.max(ends[row] ?? 0, item.to, item.from + (goesLeft ? 0 : space));
  }
  const hasLabels = style !== "bars";
  return { name, items, rows, hasLabels, top: 0, rowHeight: hasLabels ? 18 : rows.length > 1 ? 8 : 16 };
}

/** Each track has a single row, so that the topics leave space for groups and clients.
 * @param {TopicActivity} topic @param {boolean} isDetailed @returns {Track[]} */
function topicTracks({ writes, reads, errors }, isDetailed) {
  const tracks = isDetailed ? { writes, reads, errors } : { "": [...writes, ...reads, ...errors] };
  return Object.entries(tracks).map(([name, items]) => {
    return { name, items: inOrder(items), rows: [items], hasLabels: false, top: 0, rowHeight: isDetailed ? 13 : 16 };
  });
}

/** @param {Item} item */
const searchedText = (item) =>
  `${item.title} ${valuesOf(item.request)} ${readsAtFollower(item) ? "follower" : ""}`.toLowerCase();

/** @param {Filter} filter */
function filtered({ topic, group, client, search, errors }) {
  // A Fetch request has no group ID, so all requests from a group's clients count as the group's.
  const members = new Set(
    [...memberships, ...requests].filter((item) => item.group === group).map((item) => item.client),
  );
  const matchesSearch = (/** @type {Item} */ item) =>
    (!errors || item.colour === "error") && (!search || searchedText(item).includes(search));
  const concerned = requests.filter(
    (item) =>
      (!client || item.client === client) &&
      (!group || (item.group ? item.group === group : members.has(item.client))) &&
      (!topic || item.request?.partitions?.some((part) => part.topic === topic)),
  );
  const ids = new Set(concerned.map((item) => item.transaction));
  const groups = new Set(memberships.filter((item) => item.client === client).map((item) => item.group));
  const ofGroup = (/** @type {Item} */ item) => (!group || item.group === group) && (!client || groups.has(item.group));
  return {
    requests: concerned.filter(matchesSearch),
    logs: logs.filter(matchesSearch),
    elections: aggregate(elections.filter((item) => !topic || item.topic === topic)),
    memberships: memberships.filter(ofGroup),
    rebalances: rebalances.filter(ofGroup),
    transactions: transactions.filter((item) => !(topic || group || client) || ids.has(item.transaction)),
    schemaChanges: schemaChanges.filter((item) => !topic || item.subject?.replace(/-(key|value)$/, "") === topic),
  };
}

/** @param {unknown} value @returns {string} */
const valuesOf = (value) => (value instanceof Object ? Object.values(value).map(valuesOf).join(" ") : `${value ?? ""}`);

/** Entries that differ only in numbers are repetitions, unless the number is part of a topic name. @param {Item} item */
function repetitionKey({ title, request }) {
  const topics = new Set(request && failedPartitions(request).map((part) => part.topic));
  return [title.replace(/\d+/g, ""), ...topics].join(" ");
}

/** Returns the items for the event list, with repetitions aggregated. @param {ReturnType<typeof filtered>} shown */
function notable(shown) {
  const problems = [
    ...anomalies,
    ...shown.requests.filter((item) => item.colour === "error"),
    ...[...shown.logs, ...shown.transactions].filter((item) => ["error", "fault"].includes(item.colour)),
  ];
  const sums = [...groupBy(problems, repetitionKey).values()].flatMap((same) => aggregate(inOrder(same), end / 5));
  return [...failures, ...marks, ...faults, ...shown.elections, ...shown.rebalances, ...sums];
}

/** @param {Filter} filter */
export function layOut(filter) {
  const shown = filtered(filter);
  /** @type {Lane[]} */
  const lanes = [];
  let bottom = 0;
  let lanesLeftOut = 0;
  /** @param {string} section @param {string} name @param {Track[]} all @param {number} [node] */
  const add = (section, name, all, node) => {
    const tracks = all.filter((track) => track.items.length);
    if (!tracks.length && node === undefined && section !== "Topics") return;
    const top = bottom + (lanes.at(-1)?.section === section ? 0 : HEADING_PX);
    bottom = top + 3;
    for (const track of tracks) {
      track.top = bottom;
      bottom += track.rows.length * track.rowHeight + 2;
    }
    bottom = Math.max(bottom + 1, top + 22);
    lanes.push({ section, name, tracks, node, top, height: bottom - top });
  };
  /** @param {Item[]} items @param {"group" | "client" | "transaction" | "subject"} key */
  const each = (items, key) => {
    const all = [...groupBy(items, (item) => item[key] ?? "")].sort((a, b) => byName(a[0], b[0]));
    lanesLeftOut += all.splice(LANES_PER_SECTION_MAX).length;
    return all;
  };

  add("Run", "Test steps", [trackOf("", "notes", [...marks, ...failures])]);
  add("Run", "Anomalies", [trackOf("", "notes", anomalies)]);
  add("Run", "Faults", [trackOf("", "notes", faults)]);

  // The application's data comes first; the cluster's internals follow.
  const isUnfiltered = !(filter.group || filter.client || filter.search || filter.errors);
  const topics = topicActivities(shown.requests, filter.topic, isUnfiltered);
  for (const topic of topics) add("Topics", topic.name, topicTracks(topic, topics.length <= DETAILED_TOPICS_MAX));
  for (const [name, items] of each([...shown.rebalances, ...shown.memberships], "group")) {
    const byMember = groupBy(items, (item) => "client" in item);
    add("Groups", name, [
      trackOf("rebalances", "notes", byMember.get(false)),
      trackOf("members", "spans", byMember.get(true)),
    ]);
  }
  for (const [name, items] of each(shown.requests, "client")) add("Clients", name, [trackOf("", "bars", items)]);
  for (const [name, items] of each(shown.transactions, "transaction"))
    add("Transactions", name, [trackOf("", "spans", items)]);
  for (const [name, items] of each(shown.schemaChanges, "subject")) add("Schemas", name, [trackOf("", "notes", items)]);

  add("Nodes", "Elections", [trackOf("", "notes", shown.elections)]);
  add("Nodes", "Log", [
    trackOf(
      "",
      "bars",
      shown.logs.filter((item) => item.node === undefined),
    ),
  ]);
  const led = leadershipsOf(filter.topic);
  for (const node of nodeIds) {
    const own = (/** @type {Item[]} */ items) => items.filter((item) => item.node === node);
    const tracks = [
      trackOf("state", "spans", own(outages)),
      trackOf("leader of", "spans", own(led)),
      trackOf("requests", "bars", own(shown.requests)),
      trackOf("log", "bars", own(shown.logs)),
    ];
    add("Nodes", `node ${node}`, tracks, node);
  }

  const listed = filter.search || filter.errors ? inOrder([...shown.requests, ...shown.logs]) : notable(shown);
  return { lanes, lanesLeftOut, listed, requests: shown.requests };
}
