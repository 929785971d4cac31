// Decodes Avro object container files, which embed their schema.

import { parseSchema } from "./avro.js";
import { hex, LimitReached, Reader } from "./bytes.js";

export const CONTAINER_MAGIC = new TextEncoder().encode("Obj\x01");
const SYNC_BYTES = 16;
const CHECKSUM_BYTES = 4;
const MAX_BLOCKS = 64;
/** The limit for all blocks of a file combined. */
const MAX_DECOMPRESSED_BYTES = 1 << 20;
/** Deflate expands data by a factor of about 1,000 at most, so one step stays near the limit above. */
const INFLATE_STEP_BYTES = 1024;

const tooLarge = () => new LimitReached(`the file decompresses to more than ${MAX_DECOMPRESSED_BYTES >> 20} MiB`);

/** @param {Uint8Array} bytes @param {import("./avro.js").Decoder} decoder */
export async function readContainer(bytes, decoder) {
  const file = new Reader(bytes.subarray(CONTAINER_MAGIC.length));
  const metadata = new Map(Array.from(file.items(), () => [file.string(), file.bytes()]));
  const schema = parseSchema(new TextDecoder().decode(metadata.get("avro.schema")));
  const codec = new TextDecoder().decode(metadata.get("avro.codec")) || "null";
  if (!["null", "deflate", "snappy"].includes(codec)) {
    throw new Error(`unsupported codec ${codec}; read the record with a consumer`);
  }
  const sync = hex(file.take(SYNC_BYTES));
  let [capacity, values] = [MAX_DECOMPRESSED_BYTES, 0];
  for (let blocks = 0; file.remaining; blocks++) {
    if (blocks === MAX_BLOCKS) throw new LimitReached(`the file has more than ${MAX_BLOCKS} blocks`);
    const [count, compressed] = [file.int(), file.bytes()];
    const block = new Reader(
      codec === "null" ? compressed : await (codec === "snappy" ? unsnappy : inflate)(compressed, capacity),
    );
    capacity -= block.remaining;
    for (let index = 0; index < count; index++) {
      decoder.write(values++ ? ", " : "[");
      decoder.value(schema, block);
    }
    if (block.remaining || hex(file.take(SYNC_BYTES)) !== sync) throw new Error("a block is corrupt");
  }
  decoder.write(values ? "]" : "[]");
}

/** @param {Uint8Array} compressed @param {number} capacity */
async function inflate(compressed, capacity) {
  const stream = new DecompressionStream("deflate-raw");
  const [writer, reader] = [stream.writable.getWriter(), stream.readable.getReader()];
  // Python's Avro writers leave up to four checksum bytes after the data. Browsers treat them as an error and discard
  // unread output. The last bytes are therefore written one at a time, and an error only ends the stream. A corrupt
  // block fails later, when it is decoded.
  for (let at = 0, step = 0; at < compressed.length; at += step) {
    step = Math.max(1, Math.min(INFLATE_STEP_BYTES, compressed.length - at - CHECKSUM_BYTES));
    writer.write(compressed.slice(at, at + step)).catch(() => {});
  }
  writer.close().catch(() => {});
  const chunks = [];
  let length = 0;
  for (;;) {
    const chunk = (await reader.read().catch(() => null))?.value;
    if (!chunk) break;
    chunks.push({ chunk, at: length });
    length += chunk.length;
    if (length > capacity) throw tooLarge();
  }
  const decompressed = new Uint8Array(length);
  for (const { chunk, at } of chunks) decompressed.set(chunk, at);
  return decompressed;
}

/** @param {Uint8Array} compressed @param {number} capacity */
function unsnappy(compressed, capacity) {
  const reader = new Reader(compressed.subarray(0, -CHECKSUM_BYTES));
  /** @param {number} bytes */
  const littleEndian = (bytes) => reader.take(bytes).reduceRight((value, byte) => value * 256 + byte, 0);
  const size = Number(reader.varint());
  if (size > capacity) throw tooLarge();
  const decompressed = new Uint8Array(size);
  for (let at = 0; at < size; ) {
    const tag = reader.byte();
    const [kind, upper] = [tag & 3, tag >> 2];
    if (kind === 0) {
      const literal = reader.take(1 + (upper < 60 ? upper : littleEndian(upper - 59)));
      decompressed.set(literal, at);
      at += literal.length;
    } else {
      const end = at + (kind === 1 ? 4 + (upper & 7) : 1 + upper);
      const back = kind === 1 ? (upper >> 3) * 256 + reader.byte() : littleEndian(kind === 2 ? 2 : 4);
      if (back === 0 || back > at || end > size) throw new Error("a block is corrupt");
      for (; at < end; at++) decompressed[at] = decompressed[at - back];
    }
  }
  return decompressed;
}
