// Parses the events and builds the items for requests, outages, anomalies, marks, logs and faults.
/** @import { Exchange, Item, Kinds } from "./types" */
import { byId, count, groupBy, inOrder } from "./helpers.js";

const lines = (byId("events").textContent ?? "").split("\n").filter((line) => line.trim());
const parsed = lines.flatMap((line) => {
  try {
    return JSON.parse(line) ?? [];
  } catch {
    return [];
  }
});
parsed.sort((a, b) => (a.at_us ?? 0) - (b.at_us ?? 0));

/** @template {keyof Kinds} K @param {K[]} kinds @returns {Kinds[K][]} */
export const eventsOf = (...kinds) => parsed.filter((event) => kinds.includes(event.kind));

/** @type {Kinds["timeline"]} */
export const header = Object.assign({}, ...eventsOf("timeline"));
export const unreadable = lines.length - parsed.length;
/** @type {number} */
export const end = parsed.reduce((last, event) => Math.max(last, event.end_us ?? event.at_us ?? 0), 1000);

/** @param {{at_us: number, node?: number}} event @param {string} colour @param {string} title @param {Partial<Item>} more @returns {Item} */
export function itemAt(event, colour, title, more = {}) {
  const from = Math.max(0, event.at_us);
  return { from, to: from, node: event.node ?? undefined, colour, title, ...more };
}

/** @param {{topic: string, partition?: number}} of */
export const partitionName = (of) => (typeof of.partition === "number" ? `${of.topic}/${of.partition}` : of.topic);

/** @param {string} [id] */
export const clientName = (id) => id || "(no client ID)";

/** The spans during which a node is not running. */
export const outages = [...groupBy(eventsOf("node"), (event) => event.node).values()].flatMap((events) =>
  events.flatMap((event, index) => {
    const { node, state, text } = event;
    if (state === "running") return [];
    const to = events[index + 1]?.at_us ?? end;
    return itemAt(event, "fault", `node ${node} is ${state}`, { to, label: state, facts: [["cause", text]] });
  }),
);

/** Errors that are a normal part of the protocol and are not shown as failures. */
const ROUTINE_ERRORS = [
  "JoinGroup MEMBER_ID_REQUIRED",
  "Heartbeat REBALANCE_IN_PROGRESS",
  "ApiVersions UNSUPPORTED_VERSION",
  "SchemaRegistry 40408",
];
/** Read requests that clients routinely abandon when they close a connection. */
const ROUTINE_READS = /Fetch|Metadata|FindCoordinator|Telemetry/;
/** A stopping node drops its requests up to this long before it is recorded as down. */
const STOPPING_US = 50_000;
/** What `timeline/request_trace.rs` records for an abandoned request. Any other reason means that the broker closed it. */
const ABANDONED = "the connection ended or the node stopped";
const TITLE_TOPICS_MAX = 3;

/** @param {Exchange} request */
function hasFailed({ api, error, closed, node, at_us, end_us = at_us, asked }) {
  if (error) return !ROUTINE_ERRORS.includes(`${api} ${error}`);
  if (!closed) return false;
  if (asked || !ROUTINE_READS.test(api) || closed !== ABANDONED) return true;
  return outages.some((outage) => outage.node === node && outage.from <= end_us + STOPPING_US && at_us <= outage.to);
}

/** @param {Exchange} request */
function colourOf(request) {
  const { api, partitions, transaction, group } = request;
  if (hasFailed(request)) return "error";
  if (api === "Produce") return "produce";
  if (api === "Fetch" || api === "ShareFetch") return partitions?.some((part) => part.records) ? "fetch" : "empty";
  if (transaction || api.includes("Txn")) return "transaction";
  return group ? "group" : "other";
}

/** The partitions that a failure affects: those with an error of their own, or else all. @param {Exchange} request */
export function failedPartitions({ partitions = [], closed }) {
  const withError = partitions.filter((part) => part.error);
  return withError.length && !closed ? withError : partitions;
}

/** What a request is about. For an error, these are the topics that received that error. @param {Exchange} request */
function subjectOf({ error, group, transaction, partitions = [], partitions_left_out = 0 }) {
  const failed = partitions.filter((part) => error && part.error === error);
  const parts = failed.length ? failed : partitions;
  const total = parts.length + (failed.length ? 0 : partitions_left_out);
  if (total <= 1 || !parts.length) return parts.map(partitionName)[0] ?? group ?? transaction;
  const topics = [...new Set(parts.map((part) => part.topic))];
  const unnamed = topics.splice(TITLE_TOPICS_MAX).length;
  const names = topics.join(", ") + (unnamed ? ` and ${count(unnamed, "more topic")}` : "");
  return typeof parts[0].partition === "number" ? `${names} (${count(total, "partition")})` : names;
}

/** @param {Exchange} request */
function requestItem(request) {
  const { api, group, transaction, closed } = request;
  const subject = request.facts?.route ?? subjectOf(request);
  const outcome = request.error ?? (closed && "no response");
  const title = api + (subject ? ` ${subject}` : "") + (outcome ? `: ${outcome}` : "");
  const to = Math.max(0, request.end_us ?? (closed ? request.at_us : end));
  return itemAt(request, colourOf(request), title, {
    to,
    request,
    group,
    transaction,
    client: clientName(request.client),
  });
}

export const requests = eventsOf("request").map(requestItem);
const recorded = groupBy(
  requests.filter((item) => !item.request?.asked),
  (item) => item.request?.api,
);

/**
 * Merges a history operation into the request that a node recorded for it, if the match is unambiguous. Otherwise adds
 * the operation as a separate request.
 * @param {Exchange} operation
 */
function proofItem(operation) {
  const own = requestItem(operation);
  const [same, other] = (recorded.get(operation.api) ?? []).filter(
    (item) =>
      own.from <= item.from &&
      item.from <= own.to &&
      item.node === own.node &&
      own.client?.startsWith(`${item.client}`),
  );
  if (!same?.request || same.request.asked || other) {
    requests.push(own);
    return own;
  }
  const { number, asked, answered } = operation;
  Object.assign(same.request, { number, asked, answered });
  return same;
}

/**
 * Evidence items by operation, because one operation may be evidence for several anomalies.
 * @type {Map<string, Item>}
 */
const proofs = new Map();
export const anomalies = eventsOf("anomaly").map((event) => {
  const proof = event.proof.map((request) => {
    const key = `${request.number} ${request.at_us}`;
    const item = proofs.get(key) ?? proofItem(request);
    proofs.set(key, item);
    return item;
  });
  const { rule, meaning, text } = event;
  return itemAt(event, "error", `${rule}: ${meaning}`, { label: rule, text, parts: () => proof });
});
inOrder(requests);

export const marks = eventsOf("mark").map((event) => itemAt(event, "ink", event.text));
export const failures = eventsOf("failure").map((event) => itemAt(event, "error", event.text, { text: event.details }));

export const logs = eventsOf("log").map((event) => {
  const colour = event.level === "ERROR" ? "error" : event.level.startsWith("WARN") ? "fault" : "other";
  return itemAt(event, colour, `${event.level} ${event.text}`);
});

export const faults = eventsOf("fault").map((event) =>
  itemAt(event, "fault", event.text, { to: event.end_us ?? event.at_us }),
);
