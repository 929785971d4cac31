// The records of a topic: the form and the table. scan.js requests the pages.

import { fetchJson, messageOf } from "./api.js";
import { FORMATS } from "./decode.js";
import { element, tag } from "./dom.js";
import { exportButton } from "./export.js";
import { decodeRecords, recordTable } from "./record-row.js";
import { SCAN_PARTITIONS, scan } from "./scan.js";
import { schemaEditor, schemaEdits } from "./schemas.js";
import { topicHeading } from "./topics.js";
import { dropDown, field, note, number, step } from "./widgets.js";

/** @import { Child } from "./dom.js" */
/** @import { KafkaRecord, Row } from "./record-row.js" */
/** @import { Choices } from "./session.js" */
/** @import { Topic } from "./topics.js" */
/** @typedef {{records: KafkaRecord[], isNewestFirst: boolean, heading: (actions: Child) => Child, empty: string}} Page */

/** Records may be large, so they are read again only if the start or end of a log has moved, or after this time. */
const MAX_AGE_MS = 30_000;
/** The pagination parameters, which become invalid when the record selection changes. */
const PAGING = "cursor back";
const SEARCHED_PARTS = {
  "": "whole record",
  key: "key",
  "whole-key": "key, exactly",
  value: "value",
  headers: "headers",
};

/** @type {{state: string, at: number, page: Page, rows: Row[]} | undefined} */
let last;

/** @type {import("./session.js").View} */
export async function records(choices) {
  const { name = "", start, key = "auto", value = "auto" } = choices;
  /** @type {Topic} */
  const topic = await fetchJson("topic", { name, start: choices.partition ?? start });
  // An offset belongs to one partition. Without a partition it refers to partition 0, as in the HTTP API.
  const partition = choices.partition ?? (choices.offset || topic.total === 1 ? "0" : undefined);
  const formats = Object.fromEntries(FORMATS.map((format) => [format, format]));
  return [
    topicHeading(name, "Records"),
    tag(
      "form",
      field("Search", "search", { type: "search", placeholder: "Text to find", maxlength: 255, "data-resets": PAGING }),
      dropDown("Look in", "in", SEARCHED_PARTS, choices.in ?? "", PAGING),
      field(`Partition (0–${topic.total - 1})`, "partition", {
        type: "number",
        min: 0,
        max: topic.total - 1,
        placeholder: "All",
        value: choices.partition ?? (choices.offset && partition),
        "data-resets": `offset start ${PAGING}`,
      }),
      field("From offset", "offset", {
        type: "number",
        min: 0,
        disabled: !partition,
        title: !partition && "Select a partition first",
        "data-resets": `time order ${PAGING}`,
      }),
      field("From time (UTC)", "time", { type: "datetime-local", step: 1, "data-resets": `offset order ${PAGING}` }),
      dropDown("Keys as", "key", formats, key),
      dropDown("Values as", "value", formats, value),
    ),
    schemaEditor(name),
    !partition && topic.total > SCAN_PARTITIONS && partitionRanges(Number(start ?? 0), topic.total),
    // The form stays if the records cannot be read, so that the user can select another partition.
    await list(topic, { ...choices, partition }).catch((error) =>
      element("p.banner.bad", { role: "alert" }, messageOf(error)),
    ),
  ];
}

/** @param {Topic} topic @param {Choices} choices */
async function list({ id, partitions }, choices) {
  const { name = "", partition, search, time, key, value } = choices;
  const decoding = [id, key, value, schemaEdits].join();
  const logs = (partition ? partitions.slice(0, 1) : partitions).map((log) => [log.start_offset, log.end_offset]);
  const state = JSON.stringify([decoding, choices, logs]);
  // An empty search result is kept: repeating the search could read the whole topic on every refresh.
  if (last?.state !== state || (!last.rows.length && !search) || Date.now() - last.at > MAX_AGE_MS) {
    const timestamp = time ? Math.max(0, Date.parse(`${time}Z`)) : undefined;
    const page = await scan(choices, timestamp);
    last = { state, at: Date.now(), page, rows: await decodeRecords(page.records, choices) };
  }
  const { page, rows } = last;
  const actions = exportButton(name, page.isNewestFirst ? [...page.records].reverse() : page.records, decoding);
  return [page.heading(actions), rows.length ? recordTable(rows, decoding) : tag("p.panel.empty", page.empty)];
}

/** @param {number} start @param {number} total */
function partitionRanges(start, total) {
  const end = Math.min(total, start + SCAN_PARTITIONS);
  const from = (/** @type {number} */ first) => ({ start: first, cursor: null, back: null });
  return tag(
    "div.pager",
    note(`Partitions ${number(start)}–${number(end - 1)} of ${number(total)}`),
    step("Previous partitions", start > 0 && from(Math.max(0, start - SCAN_PARTITIONS))),
    step("Next partitions", end < total && from(end)),
  );
}
