// Lays out JSON and bytes for reading.

import { hex } from "./bytes.js";
import { tag } from "./dom.js";

const MAX_INDENT = 20;
const MAX_COLOURED_TOKENS = 5000;
const LINE_BYTES = 16;
const TOKEN = /"(?:[^"\\]|\\.)*"?|\{\s*\}|\[\s*\]|[[\]{},:]|[^\s"[\]{},:]+/g;

/** Changes white space only: parsing would round numbers, reorder keys and drop repeated ones. @param {string} text */
export function indentedJson(text) {
  const tokens = text.match(TOKEN) ?? [];
  const isColoured = tokens.length <= MAX_COLOURED_TOKENS;
  let depth = 0;
  /** @param {number} change */
  const newLine = (change) => {
    depth += change;
    return `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  };
  const pieces = tokens.map((token, index) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    if (token === ":") return ": ";
    if (!isColoured || tokens[index + 1] === ":") return token;
    return tag(token.startsWith('"') ? "bdi.good" : "span.literal", token);
  });
  return isColoured ? pieces : pieces.join("");
}

/** @param {Uint8Array} bytes */
export function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += LINE_BYTES) {
    const line = bytes.subarray(at, at + LINE_BYTES);
    const letters = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${hex(line, " ").padEnd(3 * LINE_BYTES)} ${letters}`);
  }
  return tag("span.dump", lines.join("\n"));
}
