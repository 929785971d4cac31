// Detects the format of a key or value (Avro, JSON, text or binary) and decodes it, unless the node has done so with
// a schema of its Schema Registry.

import { messageOf } from "./api.js";
import { Decoder } from "./avro.js";
import { CONTAINER_MAGIC, readContainer } from "./avro-container.js";
import { EndOfData, hex, LimitReached, Reader } from "./bytes.js";

/** @import { Schema } from "./avro.js" */
/**
 * @typedef {{subject?: string, version?: number, format?: string, text?: string, truncated?: boolean,
 *   problem?: string}} NodeDecoded the node's result for a key or value that has a schema ID
 * @typedef {{size: number, base64: string, decoded?: NodeDecoded}} Payload the full size and the leading bytes
 * @typedef {{format: string, text: string, isJson?: boolean, problem?: string, byNode?: boolean,
 *   schema?: {name: string, version?: number}}} Decoded
 */

export const FORMATS = ["auto", "text", "hex"];
/** @type {Record<string, string>} */
export const FORMAT_NAMES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
const PREVIEW_BYTES = 64;
/** Confluent's wire format: a zero, then the id of the schema in four bytes. */
const CONFLUENT_HEADER = 5;
/** Avro's single-object encoding: C3 01, then the fingerprint of the schema in eight bytes. */
const SINGLE_OBJECT_HEADER = 10;

/** @param {Payload} payload */
export function bytesOf({ base64 }) {
  const characters = atob(base64);
  return new Uint8Array(characters.length).map((_, index) => characters.charCodeAt(index));
}

/** @param {Uint8Array} bytes @param {boolean} isTruncated @param {string} format @returns {Decoded} */
function withoutSchema(bytes, isTruncated, format) {
  const binary = { format: "hex", text: hex(bytes.subarray(0, PREVIEW_BYTES), " ") };
  if (format === "hex") return binary;
  let text;
  try {
    // In streaming mode, a character that was split by truncation is not an error.
    text = new TextDecoder("utf-8", { fatal: format !== "text", ignoreBOM: true }).decode(bytes, {
      stream: isTruncated,
    });
  } catch {
    return binary;
  }
  if (format === "text") return { format, text };
  if (/[^\P{Cc}\t\n\r]/u.test(text)) return binary;
  try {
    if (/^\s*[[{]/.test(text) && JSON.parse(text)) return { format: "JSON", text, isJson: true };
  } catch {
    // The text starts like JSON but is not valid JSON.
  }
  return { format: text || isTruncated ? "text" : "empty", text };
}

/** @param {?Payload} payload @returns {Decoded} */
export function decodePlain(payload, format = "auto") {
  if (!payload) return { format: "null", text: "" };
  const bytes = bytesOf(payload);
  return withoutSchema(bytes, bytes.length < payload.size, format);
}

/**
 * @param {?Payload} payload
 * @param {string} format one of FORMATS
 * @param {?Schema} chosen the schema that the user provided
 * @param {(id: number) => Promise<Schema>} lookUp
 * @returns {Promise<Decoded>}
 */
export async function decode(payload, format, chosen, lookUp) {
  if (!payload || format !== "auto") return decodePlain(payload, format);
  if (!payload.decoded) return decodeInBrowser(payload, chosen, lookUp);
  const { subject, version, format: type = "", text, truncated, problem } = payload.decoded;
  const schema = subject === undefined ? undefined : { name: subject, version };
  if (text !== undefined) {
    const warning = truncated ? "Only the beginning is shown: the decoded text is too long" : undefined;
    return { format: FORMAT_NAMES[type], text, isJson: true, problem: warning, byNode: true, schema };
  }
  // The ID may be one of an external registry, or the user may have provided the schema.
  const fallback = await decodeInBrowser(payload, chosen, lookUp);
  if (fallback.format.startsWith("Avro")) return fallback;
  if (schema) return { ...fallback, schema, problem: `Cannot decode as ${FORMAT_NAMES[type]}: ${problem}` };
  if (fallback.format.startsWith("JSON, schema")) return fallback;
  return { ...fallback, problem: [problem, fallback.problem].filter(Boolean).join(". ") };
}

/**
 * @param {Payload} payload
 * @param {?Schema} chosen
 * @param {(id: number) => Promise<Schema>} lookUp
 * @returns {Promise<Decoded>}
 */
async function decodeInBrowser(payload, chosen, lookUp) {
  const bytes = bytesOf(payload);
  const isTruncated = bytes.length < payload.size;
  /** @type {[format: string, read: (decoder: Decoder) => unknown][]} */
  const attempts = [];
  /** @type {(header: number, schema: Schema, decoder: Decoder) => void} */
  const readAfter = (header, schema, decoder) => {
    const reader = new Reader(bytes.subarray(header));
    decoder.value(schema, reader);
    if (reader.remaining || isTruncated) throw new Error("unexpected trailing bytes; provide the writer's schema");
  };
  if (CONTAINER_MAGIC.every((byte, index) => bytes[index] === byte)) {
    attempts.push(["Avro file", (decoder) => readContainer(bytes, decoder)]);
  }
  const id = bytes.length >= CONFLUENT_HEADER && bytes[0] === 0 ? new DataView(bytes.buffer).getInt32(1) : 0;
  if (id > 0) {
    const body = withoutSchema(bytes.subarray(CONFLUENT_HEADER), isTruncated, "auto");
    if (body.isJson && body.text.startsWith("{")) return { ...body, format: `JSON, schema ${id}` };
    attempts.push([`Avro, schema ${id}`, async (decoder) => readAfter(CONFLUENT_HEADER, await lookUp(id), decoder)]);
  }
  if (chosen) {
    const header = id > 0 ? CONFLUENT_HEADER : bytes[0] === 0xc3 && bytes[1] === 1 ? SINGLE_OBJECT_HEADER : 0;
    // Data without a header may start with the same bytes by chance, so also try from the first byte.
    for (const skip of new Set([header, 0])) attempts.push(["Avro", (decoder) => readAfter(skip, chosen, decoder)]);
  }
  let problem;
  for (const [format, read] of attempts) {
    const decoder = new Decoder();
    try {
      await read(decoder);
      return { format, text: decoder.text, isJson: true };
    } catch (error) {
      if (decoder.chunks.length && (error instanceof LimitReached || (isTruncated && error instanceof EndOfData))) {
        return { format, text: decoder.text, isJson: true, problem: `Only the beginning is shown: ${error.message}` };
      }
      problem = `Cannot decode as ${format}: ${messageOf(error)}`;
    }
  }
  return { ...withoutSchema(bytes, isTruncated, "auto"), problem };
}
