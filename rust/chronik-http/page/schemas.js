// Provides Avro schemas, either from the user or from the topic of an external schema registry.

import { fetchJson, messageOf } from "./api.js";
import { parseSchema } from "./avro.js";
import { element, tag } from "./dom.js";
import { stored } from "./session.js";
import { note, size } from "./widgets.js";

/** @import { Schema } from "./avro.js" */

const MAX_SCHEMA_BYTES = 1 << 20;
/** Limits lookups, because arbitrary binary data can appear to have a different schema ID in every record. */
const MAX_IDS_PER_PAGE = 16;
const MAX_CACHED_SCHEMAS = 64;
const MAX_AGE_MS = 30_000;

/** @type {Map<number, {at: number, schema: Promise<Schema>}>} */
const cache = new Map();

/** The number of schema edits so far. Each edit causes the records to be decoded again. */
export let schemaEdits = 0;

/** @param {number} id */
async function fetchSchema(id) {
  const { schema } = await fetchJson("schema", { id }).catch((error) => {
    throw error.status === 404 ? new Error('unknown schema ID; provide the schema under "Avro schemas"') : error;
  });
  return parseSchema(schema);
}

/** Returns a schema lookup function for one page of records. @returns {(id: number) => Promise<Schema>} */
export function registry() {
  const ids = new Set();
  return (id) => {
    if (!ids.has(id) && ids.size >= MAX_IDS_PER_PAGE) {
      throw new Error(
        `this page references more than ${MAX_IDS_PER_PAGE} schemas; open the partition at this record's offset`,
      );
    }
    ids.add(id);
    let entry = cache.get(id);
    if (!entry || Date.now() - entry.at > MAX_AGE_MS) {
      if (cache.size >= MAX_CACHED_SCHEMAS) cache.clear();
      entry = { at: Date.now(), schema: fetchSchema(id) };
      cache.set(id, entry);
    }
    return entry.schema;
  };
}

/** @param {string} topic @param {"key" | "value"} part */
export function chosenSchema(topic, part) {
  const text = stored[`${topic}-${part}`];
  return text ? parseSchema(text) : null;
}

/** @param {string} topic */
export const schemaEditor = (topic) =>
  element(
    "details.schemas",
    { "data-fixed": true },
    tag("summary", "Avro schemas"),
    note("Paste or select the writer's schema to decode Avro records. Schemas are stored only in this browser tab."),
    tag("div", editor(topic, "key"), editor(topic, "value")),
  );

/** @param {string} topic @param {"key" | "value"} part */
function editor(topic, part) {
  const subject = `${topic}-${part}`;
  const text = /** @type {HTMLTextAreaElement} */ (element("textarea", { spellcheck: "false" }, stored[subject]));
  const picker = /** @type {HTMLInputElement} */ (
    element("input", { type: "file", "aria-label": `Schema file for ${part}s` })
  );
  const validationMessage = tag("output.bad");
  const tooLarge = `it exceeds ${size(MAX_SCHEMA_BYTES)}; provide a schema (.avsc), not a data file`;
  text.addEventListener("input", () => {
    schemaEdits++;
    delete stored[subject];
    validationMessage.textContent = "";
    if (!text.value.trim()) return;
    try {
      if (text.value.length > MAX_SCHEMA_BYTES) throw new Error(tooLarge);
      parseSchema(text.value);
      stored[subject] = text.value;
    } catch (error) {
      validationMessage.textContent = `Invalid schema: ${messageOf(error)}`;
    }
  });
  picker.addEventListener("change", async () => {
    const file = picker.files?.[0];
    if (file && file.size > MAX_SCHEMA_BYTES) validationMessage.textContent = `Invalid schema: ${tooLarge}`;
    else if (file) {
      const bytes = new Uint8Array(await file.arrayBuffer());
      const encoding = { 255: "utf-16le", 254: "utf-16be" }[bytes[0]] ?? "utf-8";
      text.value = new TextDecoder(encoding).decode(bytes);
      text.dispatchEvent(new Event("input", { bubbles: true }));
    }
  });
  return tag("div", tag("label", part === "key" ? "Key schema" : "Value schema", text), picker, validationMessage);
}
