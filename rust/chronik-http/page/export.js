// Saves the records of a page as JSON Lines, in the format that `chronik produce` and `Cluster.load` read. Loading
// commits every record, so the file has only those that a consumer with `read_committed` receives.

import { fetchJson, messageOf } from "./api.js";
import { bytesOf } from "./decode.js";
import { element } from "./dom.js";
import { count } from "./widgets.js";

/** @import { Payload } from "./decode.js" */
/** @import { KafkaRecord } from "./record-row.js" */

/** The browser reads a download from its URL after the click has been handled. */
const URL_LIFETIME_MS = 60_000;

/**
 * @param {string} topic
 * @param {KafkaRecord[]} shown oldest first, so that loading the file restores their order
 * @param {string} decoding identifies the topic by its ID, and the settings that the records were decoded with
 */
export function exportButton(topic, shown, decoding) {
  const records = shown.filter((record) => !record.marker);
  const title = "Save the records of this page for chronik produce or load()";
  const button = element("button", { type: "button", title, disabled: !records.length }, "Export page");
  const problem = element("output.bad", { role: "alert" });
  button.addEventListener("click", async () => {
    problem.textContent = "";
    try {
      const lines = [];
      for (const record of records) {
        const whole = await fetchJson("record", { topic, partition: record.partition, offset: record.offset });
        if (whole.committed) lines.push(jsonLine(topic, record, whole));
      }
      save(`${topic}.jsonl`, lines);
      const omitted = records.length - lines.length;
      if (omitted) problem.textContent = `The file omits ${count(omitted, "aborted or uncommitted record")}.`;
    } catch (error) {
      problem.textContent = `Export failed: ${messageOf(error)}`;
    }
  });
  // A refresh keeps an element with the same key, including its listener, so the key must identify the content.
  const key = records.map(({ partition, offset, timestamp, key, value }) => [
    [partition, offset, timestamp],
    [decodedText(key)?.length, decodedText(value)?.length],
  ]);
  return element("span.export", { "data-key": `${decoding} ${key}`, "data-fixed": true }, problem, button);
}

/** @param {string} topic @param {KafkaRecord} shown @param {KafkaRecord} whole the same record, not truncated */
function jsonLine(topic, shown, whole) {
  const { partition, offset, timestamp } = shown;
  const headers = whole.headers.map(({ name, value }) => ({ name, ...bytesField("value", value) }));
  const data = { ...bytesField("key", whole.key), ...bytesField("value", whole.value), headers };
  const fields = JSON.stringify({ topic, partition, offset, timestamp, ...data, served_by: null }).slice(1, -1);
  // The decoded text is inserted as it is, because parsing it would round large numbers.
  const decoded = Object.entries({ key_decoded: decodedText(shown.key), value_decoded: decodedText(shown.value) });
  return `{${fields}${decoded.map(([name, text]) => (text ? `,"${name}":${text}` : "")).join("")}}\n`;
}

/** Returns the complete JSON text of a key or value that the node has decoded. @param {?Payload} payload */
const decodedText = (payload) => [payload?.decoded, payload?.avro].find((one) => one?.text && !one.truncated)?.text;

/** Returns `{name: text}`, or `{name_base64: ...}` if the bytes are not UTF-8. @param {string} name @param {?Payload} payload */
function bytesField(name, payload) {
  if (!payload) return { [name]: null };
  try {
    return { [name]: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytesOf(payload)) };
  } catch {
    return { [`${name}_base64`]: payload.base64 };
  }
}

/** @param {string} name @param {string[]} lines */
function save(name, lines) {
  const href = URL.createObjectURL(new Blob(lines, { type: "application/jsonl" }));
  element("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), URL_LIFETIME_MS);
}
