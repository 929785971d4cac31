// Builds leadership spans and elections, and aggregates them when there are many partitions.
/** @import { Item } from "./types" */
import { end, eventsOf, itemAt, partitionName } from "./events.js";
import { count, duration, groupBy, listedAt, seconds } from "./helpers.js";

export const METADATA = "__cluster_metadata";
const SEPARATE_PARTITIONS_MAX = 9;
const SEPARATE_TOPICS_MAX = 4;
/** Changes within this interval are aggregated into one item. */
const BURST_US = end / 100;

/** @type {Item[]} */
export const leaderships = [];
/** @type {Item[]} */
export const elections = [];

/** @param {Item} item */
const isInternal = (item) => item.topic?.startsWith("__");

function readLeaders() {
  /** @type {Map<string, {span: Item, epoch?: number}>} */
  const open = new Map();
  /** @type {Map<string, Item>} */
  const latest = new Map();
  /** @param {string} key @param {number} at */
  const close = (key, at) => {
    const span = open.get(key)?.span;
    if (span) span.to = at;
    open.delete(key);
  };
  for (const event of eventsOf("leader", "node")) {
    const { node, at_us } = event;
    if ("state" in event) {
      if (event.state === "running" || event.state === "frozen") continue;
      for (const [key, { span }] of open) if (span.node === node) close(key, at_us);
      continue;
    }
    const { topic, epoch } = event;
    const label = topic === METADATA ? "controller" : partitionName(event);
    const key = `${node} ${label}`;
    if (!event.leads || open.get(key)?.epoch !== epoch) close(key, at_us);
    if (!event.leads) continue;
    if (!open.has(key)) {
      const role = topic === METADATA ? label : `leader of ${label}`;
      const span = itemAt(event, "leader", `node ${node} is ${role}`, { to: end, topic, label });
      if (isInternal(span)) span.colour = "other";
      span.facts = [["leader epoch", epoch ?? "unknown; leadership inferred from acknowledged writes"]];
      const before = latest.get(label);
      if (before) {
        const gap = before.to < at_us ? duration(at_us - before.to) : undefined;
        const election = itemAt(event, "leader", `node ${node} becomes ${role}`, {
          topic,
          parts: () => [before, span],
        });
        election.facts = [...span.facts, [epoch === undefined ? "no writes for" : "no leader for", gap]];
        elections.push(election);
      }
      leaderships.push(span);
      latest.set(label, span);
      open.set(key, { span, epoch });
    }
    open.get(key)?.span.facts?.push([`ISR at ${seconds(at_us)}`, event.in_sync?.join(", ")]);
  }
}
readLeaders();

/** @template {{from: number}} T @param {T[]} values in chronological order */
function bursts(values, length = BURST_US) {
  let begin = -Infinity;
  const beginOf = (/** @type {T} */ value) => {
    if (value.from - begin > length) begin = value.from;
    return begin;
  };
  return [...groupBy(values, beginOf).values()];
}

/** Merges items that are close in time into one item. @param {Item[]} items @returns {Item[]} */
export function aggregate(items, length = BURST_US) {
  return bursts(items, length).map((parts) => {
    if (parts.length === 1) return parts[0];
    const { colour, title } = parts.find((part) => !isInternal(part)) ?? parts[0];
    const [from, to] = [parts[0].from, parts[parts.length - 1].from];
    const first = parts.reduce((earliest, part) => Math.min(earliest, listedAt(part)), Infinity);
    const more = count(parts.length - 1, "more", "more");
    return { from, to, listedAt: first, colour, title: `${title}, and ${more}`, parts: () => parts };
  });
}

/**
 * Returns a span for each period in which one node led a constant number of partitions.
 * @param {Item[]} spans
 * @param {string} name
 * @returns {Item[]}
 */
function partitionCountSpans(spans, name) {
  const edges = spans.flatMap((span) => [
    { from: span.from, step: 1 },
    { from: span.to, step: -1 },
  ]);
  const { node, colour } = spans[0];
  let led = 0;
  return bursts(edges.filter((edge) => edge.from < end).sort((a, b) => a.from - b.from)).flatMap(
    (burst, index, all) => {
      for (const edge of burst) led += edge.step;
      if (!led) return [];
      const settled = burst[burst.length - 1].from;
      const parts = () => spans.filter((span) => span.from <= settled && settled < span.to);
      const label = `${count(led, "partition")} of ${name}`;
      const to = all[index + 1]?.[0].from ?? end;
      return { from: burst[0].from, to, node, colour, label, title: `node ${node} leads ${label}`, parts };
    },
  );
}

/** Returns the leadership spans for the node lanes. @param {string} topic the topic filter, or "" */
export function leadershipsOf(topic) {
  const spans = leaderships.filter((span) => !topic || span.topic === topic);
  const own = spans.filter((span) => topic || !isInternal(span));
  const partitions = new Set(own.map((span) => span.label)).size;
  const topics = new Set(own.map((span) => span.topic)).size;
  const sums = groupBy(spans, (span) => {
    if (span.topic === METADATA) return "";
    if (!topic && isInternal(span)) return "internal topics";
    if (partitions <= SEPARATE_PARTITIONS_MAX) return "";
    return topics <= SEPARATE_TOPICS_MAX ? span.topic : "all topics";
  });
  return [...sums].flatMap(([name, all]) =>
    name ? [...groupBy(all, (span) => span.node).values()].flatMap((some) => partitionCountSpans(some, name)) : all,
  );
}

const leadershipsByPartition = groupBy(leaderships, (span) => span.label);

/** Whether a request reads a partition that only other nodes lead while it is in flight. @param {Item} item */
export function readsAtFollower({ request, node, from, to }) {
  if (!request || !["Fetch", "ListOffsets"].includes(request.api) || node === undefined) return false;
  return (request.partitions ?? []).some((part) => {
    const spans = leadershipsByPartition.get(partitionName(part)) ?? [];
    const concurrent = spans.filter((span) => span.from <= to && from <= span.to);
    return concurrent.length > 0 && concurrent.every((span) => span.node !== node);
  });
}
