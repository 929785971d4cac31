// Converts Avro's binary encoding directly to JSON text, so that a long keeps all its digits. The schema and the data
// are untrusted. Every value produces some text, so limiting the text also limits the work.

import { hex, LimitReached } from "./bytes.js";

/** @import { Reader } from "./bytes.js" */
/**
 * @typedef {object} Schema
 * @property {string} type
 * @property {Schema[]} children the types of fields, branches, items or values
 * @property {string[]} names of fields or symbols
 * @property {number} [size]
 * @property {string} [logicalType]
 * @property {number} [scale]
 */

const MAX_CHARACTERS = 128 << 10;
const MAX_DEPTH = 100;
const MAX_NAME = 1000;
const MAX_DECIMAL_BYTES = 64;
const MAX_DECIMAL_SCALE = 160;
const DAY_SECONDS = 86_400;
const PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/** @param {string} text @returns {Schema} */
export function parseSchema(text) {
  /** @type {Map<string, Schema>} */
  const named = new Map();

  /** @param {any} json @param {string} namespace @param {number} depth @returns {Schema} */
  function parse(json, namespace, depth) {
    if (depth > MAX_DEPTH) throw new Error(`the schema is nested more than ${MAX_DEPTH} levels deep`);
    /** @param {unknown} child */
    const inner = (child) => parse(child, namespace, depth + 1);
    if (Array.isArray(json)) {
      const children = json.map(inner);
      if (children.some((child) => child.type === "union"))
        throw new Error("a union must not directly contain another union");
      return { type: "union", children, names: [] };
    }
    const { type, name, fields, symbols, size, logicalType, scale } =
      typeof json === "string" ? { type: json } : Object(json);
    if (!type) throw new Error('a part of the schema has no "type"');
    if (typeof type !== "string") return inner(type);
    /** @type {Schema} */
    const schema = { type, children: [], names: [], size, scale, logicalType: String(logicalType) };
    if (PRIMITIVES.includes(type)) return schema;
    if (type === "array" || type === "map") return { ...schema, children: [inner(json.items ?? json.values)] };
    if (!["record", "error", "enum", "fixed"].includes(type)) {
      const known = named.get(`${namespace}.${type}`) ?? named.get(type) ?? named.get(`.${type}`);
      if (!known) throw new Error(`the schema does not define the type "${type}"; include its definition`);
      return known;
    }
    if (typeof name !== "string") throw new Error(`a type "${type}" requires a "name"`);
    const fullName = name.includes(".") ? name : `${json.namespace ?? namespace}.${name}`;
    if (fullName.length > MAX_NAME) throw new Error(`a name is longer than ${MAX_NAME} characters`);
    namespace = fullName.slice(0, fullName.lastIndexOf("."));
    named.set(fullName, schema);
    if (type === "fixed") {
      if (!Number.isInteger(size)) throw new Error(`${name} has no "size"`);
    } else if (type === "enum") {
      if (!Array.isArray(symbols)) throw new Error(`${name} has no "symbols"`);
      schema.names = symbols.map(String);
    } else {
      if (!Array.isArray(fields)) throw new Error(`${name} has no "fields"`);
      schema.children = fields.map((field) => inner(field?.type));
      schema.names = fields.map((field) => String(field.name));
    }
    return schema;
  }

  return parse(JSON.parse(text), "", 0);
}

export class Decoder {
  /** @type {string[]} */
  chunks = [];
  capacity = MAX_CHARACTERS;

  get text() {
    return this.chunks.join("");
  }

  /** @param {string} text */
  write(text) {
    this.chunks.push(text.slice(0, this.capacity));
    this.capacity -= text.length;
    if (this.capacity < 0) throw new LimitReached(`the value decodes to more than ${MAX_CHARACTERS >> 10} KiB of text`);
  }

  /** @param {Schema} schema @param {Reader} reader */
  value(schema, reader, depth = 0) {
    if (depth > MAX_DEPTH) throw new LimitReached(`the value is nested more than ${MAX_DEPTH} levels deep`);
    const { type, children, names } = schema;
    const isRecord = type === "record" || type === "error";
    if (type === "union") this.value(pick(children, reader.int()), reader, depth);
    else if (isRecord || type === "array" || type === "map") {
      this.write(type === "array" ? "[" : "{");
      for (const index of isRecord ? children.keys() : reader.items()) {
        if (index) this.write(", ");
        if (type !== "array") this.write(`${JSON.stringify(isRecord ? names[index] : reader.string())}: `);
        this.value(children[isRecord ? index : 0], reader, depth + 1);
      }
      this.write(type === "array" ? "]" : "}");
    } else this.write(scalar(schema, reader));
  }
}

/** @template T @param {T[]} choices @param {number} index */
function pick(choices, index) {
  if (!(index in choices)) throw new Error("a value is out of range; provide the writer's schema");
  return choices[index];
}

/** @param {Schema} schema @param {Reader} reader */
function scalar({ type, names, size = 0, logicalType = "", scale = 0 }, reader) {
  switch (type) {
    case "null":
      return "null";
    case "boolean":
      return pick(["false", "true"], reader.byte());
    case "int":
    case "long":
      return integer(reader.long(), logicalType);
    case "float":
      return float(reader.view.getFloat32(reader.skip(4), true));
    case "double":
      return String(reader.view.getFloat64(reader.skip(8), true));
    case "string":
      return JSON.stringify(reader.string());
    case "enum":
      return JSON.stringify(pick(names, reader.int()));
    default: {
      const bytes = type === "fixed" ? reader.take(size) : reader.bytes();
      return (
        (logicalType === "decimal" && decimal(bytes, scale)) || `"0x${hex(bytes.subarray(0, MAX_CHARACTERS / 2))}"`
      );
    }
  }
}

/** Formats a float with just enough digits to round-trip as 32 bits. @param {number} value */
function float(value) {
  const rounded = [6, 7, 8, 9].map((digits) => Number(value.toPrecision(digits)));
  return String(rounded.find((short) => Math.fround(short) === value) ?? value);
}

/** @param {Uint8Array} bytes @param {number} scale */
function decimal(bytes, scale) {
  if (bytes.length > MAX_DECIMAL_BYTES || !Number.isInteger(scale) || scale < 0 || scale > MAX_DECIMAL_SCALE)
    return null;
  const value = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${hex(bytes)}`));
  const digits = String(value < 0 ? -value : value).padStart(scale + 1, "0");
  return (value < 0 ? "-" : "") + (scale ? `${digits.slice(0, -scale)}.${digits.slice(-scale)}` : digits);
}

/**
 * Formats dates and times as ISO 8601. Other integers and out-of-range values stay numbers.
 * @param {bigint} value
 * @param {string} type
 */
function integer(value, type) {
  const [, kind, unit] = /^(time|timestamp|local-timestamp)-(millis|micros|nanos)$/.exec(type) ?? [];
  const day = type === "date" && new Date(Number(value) * DAY_SECONDS * 1000).toJSON();
  if (!kind) return day ? `"${day.split("T")[0]}"` : String(value);
  const digits = { millis: 3, micros: 6 }[unit] ?? 9;
  const perSecond = 10n ** BigInt(digits);
  const fraction = ((value % perSecond) + perSecond) % perSecond;
  const seconds = Number((value - fraction) / perSecond);
  const date = new Date(seconds * 1000).toJSON();
  if (!date || (kind === "time" && (seconds < 0 || seconds >= DAY_SECONDS))) return String(value);
  const text = date.replace("000Z", String(fraction).padStart(digits, "0"));
  return `"${kind === "time" ? text.split("T")[1] : text}${kind === "timestamp" ? "Z" : ""}"`;
}
