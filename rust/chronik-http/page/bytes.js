// A bounds-checked reader for untrusted bytes.

const MAX_VARINT_BITS = 70n;
const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export class EndOfData extends Error {}
export class LimitReached extends Error {}

/** @param {Uint8Array} bytes */
export const hex = (bytes, between = "") =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(between);

export class Reader {
  at = 0;

  /** @param {Uint8Array} data */
  constructor(data) {
    this.data = data;
    this.view = new DataView(data.buffer, data.byteOffset, data.length);
  }

  get remaining() {
    return this.data.length - this.at;
  }

  /** @param {number} length @returns {number} the position of the first skipped byte */
  skip(length) {
    if (length < 0) throw new Error("a length is negative");
    if (length > this.remaining) throw new EndOfData("unexpected end of data");
    this.at += length;
    return this.at - length;
  }

  /** @param {number} length */
  take(length) {
    return this.data.subarray(this.skip(length), this.at);
  }

  byte() {
    return this.data[this.skip(1)];
  }

  varint() {
    let value = 0n;
    for (let shift = 0n; shift < MAX_VARINT_BITS; shift += 7n) {
      const byte = this.byte();
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new Error("a number has more than 64 bits");
  }

  long() {
    const zigzag = this.varint();
    return (zigzag >> 1n) ^ -(zigzag & 1n);
  }

  int() {
    return Number(this.long());
  }

  bytes() {
    return this.take(this.int());
  }

  string() {
    return UTF8.decode(this.bytes());
  }

  /** Yields the index of each item of an Avro array or map; the caller reads the item. */
  *items() {
    let index = 0;
    for (let count = this.int(); count !== 0; count = this.int()) {
      // A negative count is followed by the size of its block.
      if (count < 0) this.long();
      for (let item = 0; item < Math.abs(count); item++) yield index++;
    }
  }
}
