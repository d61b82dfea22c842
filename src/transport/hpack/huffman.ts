/**
 * The Huffman code of RFC 7541, appendix B.
 *
 * The code is canonical: codes of equal length are consecutive and ordered by symbol, and each length
 * continues where the previous one ended. The code lengths therefore define the entire table.
 */

/** Code length in bits for each byte value. */
const codeLengths = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28,
  28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7,
  8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19,
  13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13,
  28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21,
  22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23,
  22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25,
  25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
] as const;

/** The EOS symbol. It must never appear in a string, but its leading bits (all ones) are used as padding. */
const endOfString = 256;
const endOfStringLength = 30;

interface Code {
  readonly symbol: number;
  readonly bits: number;
  readonly length: number;
}

/** Returns the codes of all 256 byte values and of the end-of-string symbol (256). */
export function huffmanCodes(): Code[] {
  const lengths = [...codeLengths, endOfStringLength];
  const symbols = lengths.map((_, symbol) => symbol).sort((a, b) => lengths[a]! - lengths[b]! || a - b);
  let bits = 0;
  let length = lengths[symbols[0]!]!;
  const codes: Code[] = [];
  for (const symbol of symbols) {
    bits <<= lengths[symbol]! - length;
    length = lengths[symbol]!;
    codes.push({ symbol, bits, length });
    bits++;
  }
  return codes;
}

/**
 * Bit layout of a decoder transition: the next state, the emitted symbol (if any), and whether a string may
 * end here.
 */
const symbolMask = 0xff;
const emits = 0x100;
const accepts = 0x200;
const fails = 0x400;
const stateShift = 12;

/**
 * State machine that consumes four bits per step: `transitions[state * 16 + nibble]`. Each state is an inner
 * node of the code tree. No code is shorter than five bits, so a nibble completes at most one symbol. Built
 * on first use, because a client of etclite's server never needs it.
 */
let builtTransitions: Int32Array | undefined;

function buildTransitions(): Int32Array {
  // Inner nodes of the tree. A child is another inner node (>= 0), a symbol (~symbol), or not yet assigned.
  const children: [number | undefined, number | undefined][] = [[undefined, undefined]];
  // Depth of each node whose path is all ones, otherwise -1. At most 7 such bits may pad a string (RFC 7541,
  // section 5.2).
  const onesDepth = [0];
  for (const { symbol, bits, length } of huffmanCodes()) {
    let node = 0;
    for (let bit = length - 1; bit > 0; bit--) {
      const side = (bits >> bit) & 1;
      let next = children[node]![side];
      if (next === undefined) {
        next = children.push([undefined, undefined]) - 1;
        onesDepth.push(side === 1 && onesDepth[node]! >= 0 ? onesDepth[node]! + 1 : -1);
        children[node]![side] = next;
      }
      node = next;
    }
    children[node]![bits & 1] = ~symbol;
  }
  const table = new Int32Array(children.length * 16);
  for (let state = 0; state < children.length; state++) {
    for (let nibble = 0; nibble < 16; nibble++) table[state * 16 + nibble] = step(state, nibble);
  }
  return table;

  function step(state: number, nibble: number): number {
    let node = state;
    let symbol = -1;
    for (let bit = 3; bit >= 0; bit--) {
      const next = children[node]![(nibble >> bit) & 1]!;
      if (next >= 0) {
        node = next;
        continue;
      }
      if (~next === endOfString) return fails;
      symbol = ~next;
      node = 0;
    }
    const depth = onesDepth[node]!;
    const mayEnd = depth >= 0 && depth <= 7 ? accepts : 0;
    return (node << stateShift) | mayEnd | (symbol >= 0 ? emits | symbol : 0);
  }
}

let scratch = Buffer.allocUnsafeSlow(4096);

/**
 * Decodes `bytes[start, end)` to a string with one character per byte.
 * @throws HpackError if the input contains the end-of-string symbol or has invalid padding.
 */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string {
  builtTransitions ??= buildTransitions();
  const transitions = builtTransitions;
  const bytesMax = ((end - start) * 8) / 5 + 1;
  if (scratch.length < bytesMax) scratch = Buffer.allocUnsafeSlow(Math.ceil(bytesMax) * 2);
  const out = scratch;
  let length = 0;
  let entry = accepts;
  for (let at = start; at < end; at++) {
    const byte = bytes[at]!;
    entry = transitions[(entry >> stateShift) * 16 + (byte >> 4)]!;
    if (entry & emits) out[length++] = entry & symbolMask;
    else if (entry & fails) throw new HpackError("end-of-string symbol in a Huffman string");
    entry = transitions[(entry >> stateShift) * 16 + (byte & 15)]!;
    if (entry & emits) out[length++] = entry & symbolMask;
    else if (entry & fails) throw new HpackError("end-of-string symbol in a Huffman string");
  }
  if (!(entry & accepts)) throw new HpackError("invalid padding in a Huffman string");
  return out.toString("latin1", 0, length);
}

/** A header block cannot be decoded. The connection is closed with COMPRESSION_ERROR (RFC 9113, 4.3). */
export class HpackError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "HpackError";
  }
}
