// Builds spans for group memberships, rebalances and transactions, and moments for changes to the Schema Registry.
/** @import { Item, Kinds } from "./types" */
import { clientName, end, eventsOf, itemAt, requests } from "./events.js";
import { count, groupBy, seconds } from "./helpers.js";

/** @type {Item[]} */
export const memberships = [];
/** @type {Item[]} */
export const rebalances = [];
/** @type {Item[]} */
export const transactions = [];

const joins = groupBy(
  requests.filter((item) => item.request?.api === "JoinGroup"),
  (item) => item.group,
);

/** @param {Kinds["members" | "member" | "group_epoch"][]} events @param {string} group */
function readGroup(events, group) {
  /** @type {Map<string, Item>} */
  const present = new Map();
  let settled = -1;
  let known = "";
  for (const event of events) {
    const enter = (/** @type {{id: string, client?: string}} */ member) => {
      if (present.has(member.id)) return;
      const client = clientName(member.client);
      const span = itemAt(event, "group", `${client} is a member of ${group}`, {
        to: end,
        label: client,
        client,
        group,
      });
      span.facts = [["member ID", member.id]];
      present.set(member.id, span);
      memberships.push(span);
    };
    const leave = (/** @type {string} */ id) => {
      const span = present.get(id);
      if (span) span.to = event.at_us;
      present.delete(id);
    };
    if ("id" in event) {
      if (event.present) enter(event);
      else leave(event.id);
      continue;
    }
    if ("members" in event) {
      const ids = new Set(event.members.map((member) => member.id));
      for (const id of present.keys()) if (!ids.has(id)) leave(id);
      event.members.forEach(enter);
    }
    const label =
      "epoch" in event ? `epoch ${event.epoch}` : `generation ${event.generation}, ${count(present.size, "member")}`;
    if (label === known) continue;
    const joinRequests = (joins.get(group) ?? []).filter((join) => settled < join.from && join.from <= event.at_us);
    const from = joinRequests[0]?.from ?? event.at_us;
    rebalances.push(
      itemAt(event, "group", `${group} rebalances: ${label}`, { from, label, group, parts: () => joinRequests }),
    );
    [settled, known] = [event.at_us, label];
  }
}
groupBy(eventsOf("members", "member", "group_epoch"), (event) => event.group).forEach(readGroup);

/** @param {Kinds["transaction"][]} events @param {string} transaction */
function readTransactions(events, transaction) {
  /** @type {Item | undefined} */
  let open;
  for (const event of events) {
    const { state, at_us } = event;
    const span = open ?? itemAt(event, "transaction", "", { transaction, facts: [["producer ID", event.producer_id]] });
    if (!open) transactions.push(span);
    open = state === "Ongoing" || state.startsWith("Prepare") ? span : undefined;
    span.to = open ? end : at_us;
    span.label =
      { CompleteCommit: "committed", CompleteAbort: "aborted", Ongoing: "open", Empty: "initialized" }[state] ?? state;
    span.title = `transaction ${transaction}: ${span.label}`;
    if (state.endsWith("Abort")) span.colour = "fault";
    span.facts?.push([seconds(at_us, 6), `${state}, producer epoch ${event.producer_epoch}`]);
  }
}
groupBy(eventsOf("transaction"), (event) => event.transaction).forEach(readTransactions);

/** @type {Item[]} */
export const schemaChanges = eventsOf("schema").map((event) => {
  const { change, version, id } = event;
  const subject = event.subject || "default context";
  const label = typeof version === "number" ? `version ${version} ${change}` : `${change} changed`;
  return itemAt(event, "other", `${subject}: ${label}`, { label, subject, facts: [["schema ID", id ?? undefined]] });
});
