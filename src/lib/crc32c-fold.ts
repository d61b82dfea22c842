/**
 * Shortens a long input to about 3 KiB with the same CRC-32C remainder, using only XOR on 128-bit words (WebAssembly SIMD).
 *
 * x^209 + x^144 + x^54 + x^39 + x^14 + 1 is a multiple of the CRC-32C polynomial. Squaring is linear over GF(2), so the same
 * holds with x^128 in place of x. A word can therefore be dropped from the front of the input after it has been XORed into
 * the five words that follow it at the distances below.
 */

const wordBytes = 16;
const degree = 209;
const distances = [144, 54, 39, 14, 0].map((exponent) => (degree - exponent) * wordBytes);
const remainderBytes = degree * wordBytes;
/** Input is copied in and folded in blocks that fit the L1 cache. */
const blockBytes = 24 * 1024;

/** Not part of the ECMAScript library types. */
declare const WebAssembly: {
  readonly Module: new (binary: Uint8Array) => object;
  readonly Instance: new (
    module: object,
  ) => {
    readonly exports: {
      readonly m: { readonly buffer: ArrayBuffer };
      readonly f: (endBytes: number) => void;
    };
  };
};

/**
 * Returns a short input that is equivalent to `bytes`: processing it from a CRC register of 0 gives the same
 * result as processing `bytes` from `register`. `bytes` must have at least 4 bytes. The result is valid until
 * the next call.
 */
export type Fold = (bytes: Uint8Array, register: number) => DataView;

/** Returns undefined if the runtime has no WebAssembly SIMD (`--jitless`, old CPUs) or cannot reserve its address space. */
export function createFold(): Fold | undefined {
  let kernel: InstanceType<typeof WebAssembly.Instance>["exports"];
  try {
    kernel = new WebAssembly.Instance(new WebAssembly.Module(assembleKernel())).exports;
  } catch {
    return undefined;
  }
  const { buffer } = kernel.m;
  const memory = new Uint8Array(buffer);
  const view = new DataView(buffer);
  return (bytes, register) => {
    let kept = 0;
    for (let at = 0; at < bytes.length; at += blockBytes) {
      const block = bytes.subarray(at, at + blockBytes);
      memory.set(block, kept);
      if (at === 0) view.setInt32(0, view.getInt32(0, true) ^ register, true);
      kept += block.length;
      const dropped = kept - (kept % wordBytes) - remainderBytes;
      if (dropped <= 0) continue;
      kernel.f(dropped);
      memory.copyWithin(0, dropped, kept);
      kept -= dropped;
    }
    return new DataView(buffer, 0, kept);
  };
}

/**
 * Builds a module with one page of memory `m` and this function:
 *
 *     f(end) { at = 0; do { word = m[at]; for (d of distances) m[at + d] ^= word; at += 16 } while (at < end) }
 *
 * @see https://webassembly.github.io/spec/core/binary/
 */
function assembleKernel(): Uint8Array {
  const [end, at, word] = [0, 1, 2];
  const [i32, v128] = [0x7f, 0x7b];
  const get = (local: number) => [0x20, local];
  const set = (local: number) => [0x21, local];
  /** Unsigned LEB128, always in two bytes: enough for values below 16,384. */
  const leb = (value: number) => [0x80 | (value & 0x7f), value >> 7];
  const load = (offset: number) => [get(at), 0xfd, 0x00, 4, leb(offset)].flat();
  const xorInto = (offset: number) =>
    [get(at), load(offset), get(word), 0xfd, 0x51, 0xfd, 0x0b, 4, leb(offset)].flat();
  const sized = (bytes: number[]) => [...leb(bytes.length), ...bytes];
  const body = [
    [2, 1, i32, 1, v128], // locals
    [0x03, 0x40], // loop
    [...load(0), ...set(word)],
    distances.flatMap(xorInto),
    [...get(at), 0x41, wordBytes, 0x6a, ...set(at)], // i32.const, i32.add
    [...get(at), ...get(end), 0x49, 0x0d, 0], // i32.lt_u, br_if
    [0x0b, 0x0b], // end of loop and function
  ].flat();
  return Uint8Array.from(
    [
      [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0], // magic, version
      [1, ...sized([1, 0x60, 1, i32, 0])], // types: (i32) -> ()
      [3, ...sized([1, 0])], // functions
      [5, ...sized([1, 1, 1, 1])], // memories: exactly one page
      [7, ...sized([2, 1, 0x6d, 2, 0, 1, 0x66, 0, 0])], // exports: "m", "f"
      [10, ...sized([1, ...sized(body)])], // code
    ].flat(),
  );
}
