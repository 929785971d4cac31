// Views of the topic list and of one topic's partitions.

import { fetchJson } from "./api.js";
import { tag } from "./dom.js";
import { address } from "./session.js";
import { badge, checkbox, count, dropDown, link, note, number, pager, search, size, table, tabs } from "./widgets.js";

/**
 * @typedef {{name: string, internal: boolean, partitions: number, replication_factor: number, offline: number,
 *   under_replicated: number, records: ?number, bytes: ?number}} TopicSummary
 * @typedef {{partition: number, leader: ?number, epoch: number, in_sync: number[], start_offset: ?number,
 *   end_offset: ?number, replicas: {node: number, bytes: ?number, lag: ?number}[]}} Partition
 * @typedef {{id: string, total: number, partitions: Partition[]}} Topic
 */

const STATES = { "": "any", offline: "offline", "under-replicated": "under-replicated" };

/** @type {import("./session.js").View} */
export async function topics(choices) {
  /** @type {{total: number, topics: TopicSummary[]}} */
  const { total, topics } = await fetchJson("topics", choices);
  return [
    tag("h1", "Topics"),
    tag(
      "form",
      search(),
      dropDown("State", "state", STATES, choices.state ?? "", "start"),
      checkbox("Internal topics", "internal"),
      pager(topics.length, total),
    ),
    table("topics", topics, {
      Topic: ({ name, internal }) => [link(name, "topic", { name }), internal && [" ", badge("internal")]],
      State: ({ offline, under_replicated: behind }) => [
        offline > 0 && badge(`${number(offline)} offline`, "bad"),
        behind > 0 && badge(`${number(behind)} under-replicated`, "warn"),
        !offline && !behind && badge("in sync", "good"),
      ],
      "#Records": ({ name, records }) => (records == null ? "–" : link(number(records), "records", { name })),
      "#Size": (row) => size(row.bytes),
      "#Partitions": (row) => number(row.partitions),
      "#Replication factor": (row) => row.replication_factor,
    }),
    topics.length > 0 &&
      note("Record counts include transaction markers and records removed by compaction. Sizes are for one replica."),
  ];
}

/** @param {string} name @param {string} tab */
export const topicHeading = (name, tab) => [
  tag("h1", name),
  tabs(tab, {
    Partitions: address("topic", { name }),
    Records: address("records", { name }),
    Configuration: address("configs", { kind: "topic", name }),
  }),
];

/** @type {import("./session.js").View} */
export async function topic({ name = "", start }) {
  /** @type {Topic} */
  const { id, total, partitions } = await fetchJson("topic", { name, start });
  return [
    topicHeading(name, "Partitions"),
    note(`${count(total, "partition")} · topic ID ${id}`),
    pager(partitions.length, total),
    table("partitions", partitions, {
      Partition: ({ partition }) =>
        link(tag("span.unbroken", `Partition ${partition}`), "records", { name, partition }),
      Leader: (row) => row.leader ?? badge("none", "bad"),
      "Leader epoch": (row) => row.epoch,
      ISR: (row) => tag("span.unbroken", row.in_sync.join(", ") || "–"),
      "Replica lag": replicas,
      "#Start offset": (row) => number(row.start_offset),
      "#End offset": (row) => number(row.end_offset),
      "#Size": (row) => size(row.replicas.find(({ node }) => node === row.leader)?.bytes ?? null),
    }),
  ];
}

/** @param {Partition} partition */
function replicas({ replicas, leader, in_sync }) {
  return replicas.map(({ node, lag }) => {
    if (lag == null && !in_sync.includes(node)) return badge(`${node}: out of sync`, "warn");
    const text = `${node}: ${node === leader ? "leader" : `lag ${lag == null ? "unknown" : number(lag)}`}`;
    return in_sync.includes(node) ? badge(text, lag == null ? "plain" : "good") : badge(`${text}, out of sync`, "warn");
  });
}
