// One page of records that the node has read from one or more partitions, or found by a search.

import { fetchJson } from "./api.js";
import { tag } from "./dom.js";
import { providedSchemas } from "./schemas.js";
import { count, note, number, step } from "./widgets.js";

/**
 * @typedef {{partitions: number, records: import("./record-row.js").KafkaRecord[], scanned: number, remaining: number,
 *   limit_reached: boolean, cursor: ?string, reverse_cursor: ?string, note: ?string}} Scanned
 */

/** The node merges at most this many partitions. */
export const SCAN_PARTITIONS = 1000;

/**
 * @param {import("./session.js").Choices} choices `back` means that the page ends at `cursor` instead of starting there
 * @param {number} [timestamp]
 * @returns {Promise<import("./records.js").Page>}
 */
export async function scan(choices, timestamp) {
  const { name: topic, partition, start, offset, time, search, cursor, back } = choices;
  const showsOldestFirst = Boolean(offset || time) || choices.order === "oldest";
  const readsForward = showsOldestFirst !== Boolean(back);
  const order = readsForward ? "oldest" : "newest";
  const query = { topic, partition, start, offset, timestamp, search, in: choices.in, cursor, order };
  /** @type {Scanned} */
  const found = await fetchJson("scan", query, providedSchemas(topic));
  const onward = found.cursor ? { cursor: found.cursor, back } : false;
  const reverse = found.reverse_cursor ? { cursor: found.reverse_cursor, back: back ? null : "true" } : false;
  const reset = { offset: null, time: null, cursor: null, back: null };
  const heading = (/** @type {import("./dom.js").Child} */ actions) => [
    tag(
      "div.pager",
      note(
        `${count(found.records.length, search ? "matching record" : "record")}`,
        `, ${showsOldestFirst ? "oldest" : "newest"} first · ${count(found.partitions, "partition")}`,
        search && ` · ${count(found.scanned, "record")} searched`,
      ),
      actions,
      step("Oldest", { ...reset, order: "oldest" }),
      step("Older", readsForward ? reverse : onward),
      step("Newer", readsForward ? onward : reverse),
      step("Newest", Boolean(showsOldestFirst || cursor) && { ...reset, order: null }),
    ),
    found.note && tag("p.banner.warn", found.note),
    found.limit_reached &&
      tag(
        "p.banner.warn",
        `The read limit of one request was reached. Records not yet read: ${number(found.remaining)}. `,
        step(search ? "Continue search" : "Continue", onward),
      ),
  ];
  const isComplete = !found.cursor && !found.reverse_cursor;
  const noMatch = `No records match the search${isComplete ? "" : " in this part of the topic"}.`;
  const records = back ? found.records.reverse() : found.records;
  return { records, isNewestFirst: !showsOldestFirst, heading, empty: search ? noMatch : "No records." };
}
