/**
 * Protobuf wire format encoder that writes into exactly sized buffers. Each message has a size function and a
 * write function. A write function takes an offset and returns the offset after the last byte written. Fields
 * are written in field-number order and defaults are omitted, so the output is byte-identical to
 * protobuf-go's.
 *
 * Numbers are safe integers, or the nearest double to a larger int64 sent by a client. A negative int64 takes
 * ten bytes. Tags must be less than 128 unless stated otherwise.
 */

const two32 = 0x1_0000_0000;
const maxSafe = BigInt(Number.MAX_SAFE_INTEGER);
const two56 = 1n << 56n;
const two63 = 1n << 63n;
/**
 * Scratch space for splitting a bigint into 32-bit halves. This is eight times faster than `&` and `>>`,
 * which each allocate a bigint.
 */
const halves = new DataView(new ArrayBuffer(8));

/** Number of bytes that `writeVarint` writes. */
export function varintSize(value: number): number {
  if (value < 0) return 10;
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x20_0000) return 3;
  if (value < 0x1000_0000) return 4;
  if (value < 0x8_0000_0000) return 5;
  if (value < 0x400_0000_0000) return 6;
  if (value < 0x2_0000_0000_0000) return 7;
  if (value < 0x100_0000_0000_0000) return 8;
  return value < 0x8000_0000_0000_0000 ? 9 : 10;
}

export function writeVarint(buffer: Uint8Array, at: number, value: number): number {
  if (value < 0) return writeHalves(buffer, at, value >>> 0, Math.floor(value / two32) >>> 0);
  while (value > 0x7fff_ffff) {
    buffer[at++] = (value & 0x7f) | 0x80;
    value = Math.floor(value / 0x80);
  }
  while (value > 0x7f) {
    buffer[at++] = (value & 0x7f) | 0x80;
    value >>>= 7;
  }
  buffer[at++] = value;
  return at;
}

/** Number of bytes that `writeBigVarint` writes. */
export function bigVarintSize(value: bigint): number {
  if (value < 0n) return 10;
  if (value <= maxSafe) return varintSize(Number(value));
  if (value < two56) return 8;
  return value < two63 ? 9 : 10;
}

/** Writes a signed or unsigned 64-bit integer. */
export function writeBigVarint(buffer: Uint8Array, at: number, value: bigint): number {
  if (value >= 0n && value <= maxSafe) return writeVarint(buffer, at, Number(value));
  halves.setBigUint64(0, value);
  return writeHalves(buffer, at, halves.getUint32(4), halves.getUint32(0));
}

function writeHalves(buffer: Uint8Array, at: number, low: number, high: number): number {
  while (high > 0) {
    buffer[at++] = (low & 0x7f) | 0x80;
    low = ((low >>> 7) | (high << 25)) >>> 0;
    high >>>= 7;
  }
  return writeVarint(buffer, at, low);
}

// The following functions size and write fields including their tags. A default value has size 0 and is not
// written.

export function numberFieldSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

export function writeNumberField(buffer: Uint8Array, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  buffer[at] = tag;
  return writeVarint(buffer, at + 1, value);
}

export function bigFieldSize(value: bigint): number {
  return value === 0n ? 0 : 1 + bigVarintSize(value);
}

export function writeBigField(buffer: Uint8Array, at: number, tag: number, value: bigint): number {
  if (value === 0n) return at;
  buffer[at] = tag;
  return writeBigVarint(buffer, at + 1, value);
}

export function boolFieldSize(value: boolean): number {
  return value ? 2 : 0;
}

export function writeBoolField(buffer: Uint8Array, at: number, tag: number, value: boolean): number {
  if (!value) return at;
  buffer[at] = tag;
  buffer[at + 1] = 1;
  return at + 2;
}

export function bytesFieldSize(value: Uint8Array): number {
  return value.length === 0 ? 0 : lengthFieldSize(value.length);
}

export function writeBytesField(buffer: Uint8Array, at: number, tag: number, value: Uint8Array): number {
  if (value.length === 0) return at;
  return writeBytes(buffer, writeLength(buffer, at, tag, value.length), value);
}

/**
 * Size of a length-delimited field with a body of `length` bytes, including the tag and length prefix. An
 * empty body is not omitted.
 */
export function lengthFieldSize(length: number): number {
  return 1 + varintSize(length) + length;
}

/** Writes the tag and length prefix of a length-delimited field. */
export function writeLength(buffer: Uint8Array, at: number, tag: number, length: number): number {
  buffer[at] = tag;
  if (length < 0x80) {
    buffer[at + 1] = length;
    return at + 2;
  }
  return writeVarint(buffer, at + 1, length);
}

export function writeBytes(buffer: Uint8Array, at: number, value: Uint8Array): number {
  const { length } = value;
  // For short values, a loop is cheaper than the call to `set`.
  if (length > 32) {
    buffer.set(value, at);
  } else {
    for (let i = 0; i < length; i++) buffer[at + i] = value[i]!;
  }
  return at + length;
}

/**
 * Returns `buffer` after checking that it was filled exactly. Every encoder ends with this call, because a
 * mismatch between a size function and its write function would otherwise silently produce a corrupt message.
 */
export function checkFilled(buffer: Uint8Array, at: number): Uint8Array {
  if (at !== buffer.length) throw new Error(`codec: wrote ${at} bytes of ${buffer.length}`);
  return buffer;
}
