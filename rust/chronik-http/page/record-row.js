// Decodes records and renders them as rows that expand to show key, value and headers.

import { bytesOf, decode, decodePlain } from "./decode.js";
import { element, tag } from "./dom.js";
import { hexDump, indentedJson, unescapeUnicode } from "./pretty.js";
import { badge, link, note, omittedNote, size } from "./widgets.js";

/** @import { Decoded, Payload } from "./decode.js" */
/**
 * @typedef {{partition: number, offset: number, timestamp: number, key: ?Payload, value: ?Payload, marker: ?string,
 *   headers: {name: string, value: ?Payload}[], headers_left_out: number, truncated: boolean}} KafkaRecord
 * @typedef {{record: KafkaRecord, key: Decoded, value: Decoded}} Row
 */

const PREVIEW_CHARACTERS = 200;
/** After decoding for this long, yield so that the browser can handle input. */
const MAX_BUSY_MS = 30;

/** @param {KafkaRecord[]} records @param {import("./session.js").Choices} choices @returns {Promise<Row[]>} */
export async function decodeRecords(records, { key = "auto", value = "auto" }) {
  const rows = [];
  let busySince = performance.now();
  for (const record of records) {
    if (performance.now() - busySince > MAX_BUSY_MS) {
      await new Promise((resolve) => setTimeout(resolve));
      busySince = performance.now();
    }
    rows.push({
      record,
      key: decode(record.marker ? null : record.key, key),
      value: decode(record.marker ? null : record.value, value),
    });
  }
  return rows;
}

/** @param {Row[]} rows @param {string} decoding identifies the settings that the rows were decoded with */
export function recordTable(rows, decoding) {
  const headings = ["Offset", "Partition", "Time (UTC)", "Key", "Value"].map((heading) => tag("span", heading));
  return tag("div.panel", tag("div.columns", headings), ...rows.map((decoded) => row(decoded, decoding)));
}

/** @param {Decoded} decoded */
const preview = ({ text, isJson }) => (isJson ? unescapeUnicode(text) : text).slice(0, PREVIEW_CHARACTERS);

/** @param {Row} row @param {string} decoding */
function row({ record, key, value }, decoding) {
  // Producers choose timestamps, so one may be outside the range of dates.
  const date = record.timestamp < 0 ? "–" : new Date(record.timestamp).toJSON();
  const summary = tag(
    "summary.columns",
    tag("span.offset", record.offset),
    tag("span.partition", record.partition),
    tag("span.note", date?.replace("T", " ").replace("Z", "") ?? record.timestamp),
    tag("code.key", !record.marker && (record.key ? preview(key) : badge("null"))),
    tag(
      "code.value",
      badge(record.marker ? `${record.marker} marker` : value.format, value.problem ? "warn" : "plain"),
      value.schema && badge(`${value.schema.name} v${value.schema.version}`),
      !value.byNode && truncationBadge(record.value),
      preview(value),
    ),
  );
  const identity = [decoding, record.partition, record.offset, record.timestamp, key.format, value.format].join();
  const created = element("details.record", { "data-key": identity, "data-fixed": true }, summary);
  created.addEventListener("toggle", () => created.append(tag("div", details(record, key, value))), { once: true });
  return created;
}

/** @param {?Payload} payload */
function truncationBadge(payload) {
  if (!payload) return null;
  const shown = atob(payload.base64).length;
  return shown < payload.size && badge(`first ${size(shown)} of ${size(payload.size)}`, "warn");
}

/** @param {KafkaRecord} record @param {Decoded} key @param {Decoded} value */
function details(record, key, value) {
  if (record.marker) return note("A transaction marker. Consumers do not receive this record.");
  return [
    part("Key", record.key, key),
    part("Value", record.value, value),
    record.headers.map((header) => part(`Header ${header.name}`, header.value, decodePlain(header.value))),
    omittedNote(0, record.headers_left_out, "header"),
  ];
}

/** @param {string} title @param {?Payload} payload @param {Decoded} decoded */
function part(title, payload, { format, text, isJson, problem, byNode, schema }) {
  return [
    tag(
      "h2",
      tag("bdi", title),
      " ",
      badge(format),
      payload && ((!byNode && truncationBadge(payload)) || badge(size(payload.size))),
      schema && link([tag("bdi", schema.name), `, version ${schema.version}`], "subject", schema),
    ),
    problem && tag("p.banner.warn", problem),
    payload && text && tag("pre", format === "hex" ? hexDump(bytesOf(payload)) : isJson ? indentedJson(text) : text),
  ];
}
