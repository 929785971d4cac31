// Reads the events, and makes items of those that stand for themselves.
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
export const clientName = (id) => id || "(no client id)";

/** @param {Exchange} request */
function colourOf({ api, error, closed, partitions, transaction, group }) {
  if (error || closed) return "error";
  if (api === "Produce") return "produce";
  if (api === "Fetch" || api === "ShareFetch") return partitions?.some((part) => part.records) ? "fetch" : "empty";
  if (transaction || api.includes("Txn")) return "transaction";
  return group ? "group" : "other";
}

/** @param {Exchange} request */
function requestItem(request) {
  const { api, group, transaction, closed, partitions = [] } = request;
  const all = partitions.length + (request.partitions_left_out ?? 0);
  const subject = all > 1 ? count(all, "partition") : (partitions.map(partitionName)[0] ?? group ?? transaction);
  const outcome = request.error ?? (closed && "no answer");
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

/** One operation may prove several anomalies. @type {Map<string, Item>} */
const proofs = new Map();
export const anomalies = eventsOf("anomaly").map((event) => {
  const proof = event.proof.map((request) => {
    const key = `${request.number} ${request.at_us}`;
    const item = proofs.get(key) ?? requestItem(request);
    proofs.set(key, item);
    return item;
  });
  const { rule, meaning, text } = event;
  return itemAt(event, "error", `${rule}: ${meaning}`, { label: rule, text, parts: () => proof });
});

export const requests = inOrder([...eventsOf("request").map(requestItem), ...proofs.values()]);
export const marks = eventsOf("mark").map((event) => itemAt(event, "ink", event.text));
export const failures = eventsOf("failure").map((event) => itemAt(event, "error", event.text, { text: event.details }));

export const logs = eventsOf("log").map((event) => {
  const colour = event.level === "ERROR" ? "error" : event.level.startsWith("WARN") ? "fault" : "other";
  return itemAt(event, colour, `${event.level} ${event.text}`);
});

const heals = eventsOf("fault").filter((event) => event.heals);
export const faults = eventsOf("fault").map((event) => {
  const until = event.lasts ? (heals.find((heal) => heal.at_us > event.at_us)?.at_us ?? end) : event.at_us;
  return itemAt(event, event.heals ? "produce" : "fault", event.text, { to: event.end_us ?? until });
});

/** The spans in which a node does not run. */
export const outages = [...groupBy(eventsOf("node"), (event) => event.node).values()].flatMap((events) =>
  events.flatMap((event, place) => {
    const { node, state, text } = event;
    if (state === "running") return [];
    const to = events[place + 1]?.at_us ?? end;
    return itemAt(event, "fault", `node ${node} is ${state}`, { to, label: state, facts: [["cause", text]] });
  }),
);
