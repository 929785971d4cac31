// Views of the group list and of one group's members and offsets.

import { fetchJson } from "./api.js";
import { tag } from "./dom.js";
import { address } from "./session.js";
import { badge, cards, link, number, omittedNote, pager, search, table, tabs } from "./widgets.js";

/**
 * @typedef {{name: string, type: string, state: string, lag: ?number}} Group
 * @typedef {{id: string, client: string, host: string, assignment: {topic: string, partitions: number[]}[]}} Member
 * @typedef {{topic: string, partition: number, committed: ?number, end_offset: ?number, lag: ?number}} Offset
 */

const MAX_MEMBER_TOPICS = 10;
const MAX_MEMBER_PARTITIONS = 32;

/** @param {Group} group */
const state = ({ state }) => badge(state, state === "Stable" ? "good" : state === "Empty" ? "plain" : "warn");

/** @type {import("./session.js").View} */
export async function groups(choices) {
  /** @type {{total: number, groups: (Group & {members: ?number})[], note: ?string}} */
  const { total, groups, note } = await fetchJson("groups", choices);
  return [
    tag("h1", "Groups"),
    note && tag("p.banner.warn", note),
    tag("form", search(), pager(groups.length, total)),
    table("groups", groups, {
      Group: ({ name }) => link(name, "group", { name }),
      State: state,
      Type: (row) => row.type,
      "#Members": (row) => number(row.members),
      "#Lag": (row) => number(row.lag),
    }),
  ];
}

/** @param {string} name @param {string} tab */
export const groupHeading = (name, tab) => [
  tag("h1", name),
  tabs(tab, {
    "Members and lag": address("group", { name }),
    Configuration: address("configs", { kind: "group", name }),
  }),
];

/** @type {import("./session.js").View} */
export async function group({ name = "", start }) {
  /** @type {Group & {coordinator: number, members_total: number, members: Member[], total: number, offsets: Offset[]}} */
  const found = await fetchJson("group", { name, start });
  return [
    groupHeading(name, "Members and lag"),
    cards(
      ["State", state(found)],
      ["Type", found.type],
      ["Coordinator", `Node ${found.coordinator}`],
      ["Members", number(found.members_total)],
      ["Lag", number(found.lag)],
    ),
    tag("h2", "Members"),
    table("members", found.members, {
      "Member ID": (member) => tag("code", member.id),
      "Client ID": (member) => member.client,
      Host: (member) => member.host,
      Assignment: assignment,
    }),
    omittedNote(found.members.length, found.members_total, "member"),
    tag("h2", "Offsets"),
    pager(found.offsets.length, found.total),
    table("offsets", found.offsets, {
      Partition: ({ topic, partition, committed, lag }) =>
        link(`${topic}-${partition}`, "records", { name: topic, partition, offset: lag ? (committed ?? 0) : null }),
      "#Committed": (row) => number(row.committed),
      "#End offset": (row) => number(row.end_offset),
      "#Lag": ({ lag }) => (lag != null && lag < 0 ? badge("committed beyond the end", "warn") : number(lag)),
    }),
  ];
}

/** @param {Member} member */
function assignment({ assignment }) {
  const lines = assignment.slice(0, MAX_MEMBER_TOPICS).map(({ topic, partitions }) => {
    const listed = partitions.slice(0, MAX_MEMBER_PARTITIONS);
    const rest = omittedNote(listed.length, partitions.length, "partition");
    return tag("div", link(topic, "topic", { name: topic }), ` ${listed.join(", ")}`, rest);
  });
  return lines.length ? [lines, omittedNote(lines.length, assignment.length, "topic")] : "–";
}
