// Renders an item as a list entry or as a detailed description.
/** @import { Exchange, Fact, Item } from "./types" */
import { faults, outages, partitionName } from "./events.js";
import { count, duration, element, listedAt, seconds } from "./helpers.js";
import { leaderships, readsAtFollower } from "./leaders.js";

const FACTS_MAX = 60;
const PARTS_MAX = 50;
const ENTRY_CHARACTERS_MAX = 140;

/** @param {string} tag @param {Item} item */
function withColourDot(tag, item, text = item.title) {
  const created = element(tag, text);
  created.className = "dot";
  created.style.setProperty("--colour", `var(--${item.colour})`);
  return created;
}

/** Renders an item as a list entry. @param {Item} item @param {(item: Item) => void} choose */
export function renderListEntry(item, choose) {
  const { title, request, client, node } = item;
  const text = withColourDot(
    "span",
    item,
    title.length > ENTRY_CHARACTERS_MAX ? `${title.slice(0, ENTRY_CHARACTERS_MAX)}…` : title,
  );
  if (request) {
    const who = node === undefined ? client : `${client} at ${readsAtFollower(item) ? "follower" : "node"} ${node}`;
    const exchange = [who, request.asked, request.answered].filter(Boolean).join(" → ");
    text.append(element("br"), element("small", `${exchange}, ${duration(item.to - item.from)}`));
  }
  const button = element("button", element("time", seconds(listedAt(item))), text);
  button.onclick = () => choose(item);
  return element("li", button);
}

/** @param {Item} item @param {Exchange} request @returns {Generator<Fact>} */
function* requestFacts(item, request) {
  const isConcurrent = (/** @type {Item} */ other) => other.from <= item.to && item.from <= other.to;
  const leaders = leaderships.filter(isConcurrent);
  yield ["request", request.asked];
  yield ["response", request.answered];
  for (const step of request.steps ?? []) yield [`after ${duration(step.at_us - request.at_us)}`, step.text];
  const outcome = typeof request.end_us === "number" ? `response: ${request.error ?? "success"}` : "still in flight";
  const noResponseReason = request.closed ?? (request.facts?.acks === 0 && "none is sent for acks=0");
  yield [`after ${duration(item.to - item.from)}`, noResponseReason ? `no response: ${noResponseReason}` : outcome];
  for (const part of request.partitions ?? []) {
    const name = partitionName(part);
    const leader = leaders
      .filter((span) => span.label === name)
      .map((span) => `node ${span.node}`)
      .join(" and ");
    const values = {
      offset: part.offset,
      records: part.records,
      "high watermark": part.high_watermark,
      leader,
    };
    const details = Object.entries(values)
      .filter(isKnown)
      .map((fact) => fact.join(" "));
    yield [name, [part.error ?? [], details].flat().join(", ") || "requested"];
  }
  if (request.partitions_left_out) yield ["not shown", count(request.partitions_left_out, "partition")];
  for (const other of [...faults, ...outages].filter(isConcurrent)) yield ["concurrent fault", other.title];
  for (const [name, value] of Object.entries(request.facts ?? {})) yield [name.replaceAll("_", " "), value];
  yield* Object.entries({
    version: request.version,
    connection: request.connection,
    "history operation": request.number,
  });
}

/** @param {Fact} fact */
const isKnown = ([, value]) => (value ?? "") !== "";

/** @param {Item} item @param {(item: Item) => void} choose */
export function renderDetails(item, choose) {
  const { from, to, client, node, group, transaction, request } = item;
  const time = seconds(from, 6) + (to > from ? `, for ${duration(to - from)}` : "");
  const own = request ? requestFacts(item, request) : (item.facts ?? []);
  const facts = [...Object.entries({ time, client, node, group, transaction }), ...own].filter(isKnown);
  const rows = facts.slice(0, FACTS_MAX).flatMap(([name, value]) => [element("dt", name), element("dd", `${value}`)]);
  const story = [withColourDot("b", item), element("dl", ...rows)];
  if (item.text) story.push(element("pre", item.text));
  const parts = item.parts?.() ?? [];
  if (parts.length)
    story.push(element("ol", ...parts.slice(0, PARTS_MAX).map((part) => renderListEntry(part, choose))));
  const more = Math.max(0, parts.length - PARTS_MAX) + Math.max(0, facts.length - FACTS_MAX);
  if (more) story.push(element("small", `and ${count(more, "more line")}`));
  return story;
}
