// The records of one partition.

import { ask, messageOf } from "./api.js";
import { bytesOf, decode, decodePlain, FORMATS } from "./decode.js";
import { element, tag } from "./dom.js";
import { hexDump, indentedJson } from "./pretty.js";
import { chosenSchema, registry, schemaEditor, schemaEdits } from "./schemas.js";
import { topicHeading } from "./topics.js";
import { badge, count, field, leftOut, note, number, size, step } from "./widgets.js";

/** @import { Decoded, Payload } from "./decode.js" */
/** @import { Topic } from "./topics.js" */
/**
 * @typedef {{offset: number, timestamp: number, key: ?Payload, value: ?Payload, marker: ?string,
 *   headers: {name: string, value: ?Payload}[], headers_left_out: number}} KafkaRecord
 * @typedef {{served_by: number, start_offset: number, end_offset: number, offset: number, next_offset: number,
 *   records: KafkaRecord[], note: ?string}} Fetched
 * @typedef {{record: KafkaRecord, key: Decoded, value: Decoded}} Row
 */

/** The node gives this many records at once. */
const PAGE_RECORDS = 50;
const PREVIEW_CHARACTERS = 200;
/** Records may be large, so they are read again only if the ends of the log have moved, or after this time. */
const MAX_AGE_MS = 30_000;
/** After decoding for this long, the browser gets a turn to answer the user. */
const MAX_BUSY_MS = 30;

/** @type {{state: string, at: number, fetched: Fetched, rows: Row[]} | undefined} */
let last;

/** @type {import("./session.js").View} */
export async function records(choices) {
  const { name = "", partition = "0", key = "auto", value = "auto" } = choices;
  /** @type {Topic} */
  const topic = await ask("topic", { name, start: partition });
  return [
    topicHeading(name, "Records"),
    tag(
      "form",
      field(`Partition (0–${topic.total - 1})`, "partition", {
        type: "number",
        min: 0,
        max: topic.total - 1,
        value: partition,
        "data-resets": "offset",
      }),
      field("From offset", "offset", { type: "number", min: 0, "data-resets": "time" }),
      field("From time (UTC)", "time", { type: "datetime-local", step: 1, "data-resets": "offset" }),
      formatField("Keys as", "key", key),
      formatField("Values as", "value", value),
    ),
    schemaEditor(name),
    // The fields stay when this partition cannot be read, so that another can be chosen.
    await list(topic, choices).catch((error) => element("p.banner.bad", { role: "alert" }, messageOf(error))),
  ];
}

/** @param {Topic} topic @param {import("./session.js").Choices} choices */
async function list({ id, partitions }, { name = "", partition = "0", offset, time, key = "auto", value = "auto" }) {
  const query = { topic: name, partition, offset, timestamp: time && Math.max(0, Date.parse(`${time}Z`)) };
  const isNewest = !offset && !time;
  const decoding = [id, partition, key, value, schemaEdits].join();
  const state = JSON.stringify([decoding, query, partitions[0]?.start_offset, partitions[0]?.end_offset]);
  if (last?.state !== state || !last.rows.length || Date.now() - last.at > MAX_AGE_MS) {
    /** @type {Fetched} */
    const fetched = await ask("records", query);
    const lookUp = registry();
    const [keySchema, valueSchema] = [chosenSchema(name, "key"), chosenSchema(name, "value")];
    const rows = [];
    let busySince = performance.now();
    for (const record of isNewest ? fetched.records.toReversed() : fetched.records) {
      if (performance.now() - busySince > MAX_BUSY_MS) {
        await new Promise((resolve) => setTimeout(resolve));
        busySince = performance.now();
      }
      rows.push({
        record,
        key: await decode(record.marker ? null : record.key, key, keySchema, lookUp),
        value: await decode(record.marker ? null : record.value, value, valueSchema, lookUp),
      });
    }
    last = { state, at: Date.now(), fetched, rows };
  }
  const { fetched, rows } = last;
  const headings = ["Offset", "Time (UTC)", "Key", "Value"].map((heading) => tag("span", heading));
  return [
    position(fetched, isNewest),
    fetched.note && tag("p.banner.warn", fetched.note, fetched.next_offset < fetched.end_offset && "; Newer reads on"),
    rows.length
      ? tag("div.panel", tag("div.columns", headings), ...rows.map((one) => row(one, decoding)))
      : tag("p.panel.empty", "No records here."),
  ];
}

/** @param {string} label @param {string} name @param {string} chosen */
function formatField(label, name, chosen) {
  const options = FORMATS.map((format) => element("option", { selected: format === chosen }, format));
  return tag("label", label, element("select", { name }, options));
}

/** @param {Fetched} fetched @param {boolean} isNewest */
function position({ records, start_offset: start, end_offset: end, offset, next_offset, served_by }, isNewest) {
  return tag(
    "div.pager",
    note(
      `${count(records.length, "record")}, ${isNewest ? "newest" : "oldest"} first`,
      ` · start offset ${number(start)}, end offset ${number(end)} · served by node ${served_by}`,
    ),
    step("Oldest", { offset: start, time: null }),
    step("Older", offset > start && { offset: Math.max(start, offset - PAGE_RECORDS), time: null }),
    step("Newer", next_offset < end && { offset: next_offset, time: null }),
    step("Newest", !isNewest && { offset: null, time: null }),
  );
}

/** @param {Row} row @param {string} decoding what its look depends on */
function row({ record, key, value }, decoding) {
  // Producers choose timestamps, also ones that are no date.
  const date = record.timestamp < 0 ? "–" : new Date(record.timestamp).toJSON();
  const summary = tag(
    "summary.columns",
    tag("span.offset", record.offset),
    tag("span.note", date?.replace("T", " ").replace("Z", "") ?? record.timestamp),
    tag("code.key", !record.marker && (record.key ? key.text.slice(0, PREVIEW_CHARACTERS) : badge("null"))),
    tag(
      "code.value",
      badge(record.marker ? `${record.marker} marker` : value.format, value.problem ? "warn" : "plain"),
      cutOff(record.value),
      value.text.slice(0, PREVIEW_CHARACTERS),
    ),
  );
  const identity = [decoding, record.offset, record.timestamp, key.format, value.format].join();
  const made = element("details.record", { "data-key": identity, "data-fixed": true }, summary);
  made.addEventListener("toggle", () => made.append(tag("div", details(record, key, value))), { once: true });
  return made;
}

/** @param {?Payload} payload */
function cutOff(payload) {
  if (!payload) return null;
  const shown = atob(payload.base64).length;
  return shown < payload.size && badge(`first ${size(shown)} of ${size(payload.size)}`, "warn");
}

/** @param {KafkaRecord} record @param {Decoded} key @param {Decoded} value */
function details(record, key, value) {
  if (record.marker) return note("The end of a transaction. Consumers do not get this record.");
  return [
    part("Key", record.key, key),
    part("Value", record.value, value),
    record.headers.map((header) => part(`Header ${header.name}`, header.value, decodePlain(header.value))),
    leftOut(0, record.headers_left_out, "header"),
  ];
}

/** @param {string} title @param {?Payload} payload @param {Decoded} decoded */
function part(title, payload, { format, text, isJson, problem }) {
  return [
    tag("h2", tag("bdi", title), " ", badge(format), payload && (cutOff(payload) || badge(size(payload.size)))),
    problem && tag("p.banner.warn", problem),
    payload && text && tag("pre", format === "hex" ? hexDump(bytesOf(payload)) : isJson ? indentedJson(text) : text),
  ];
}
