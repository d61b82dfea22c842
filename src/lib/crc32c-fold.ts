/**
 * Shortens a long input to about 3 KiB with the same CRC-32C remainder, using only XOR on 128-bit words
 * (WebAssembly SIMD).
 *
 * x^209 + x^144 + x^54 + x^39 + x^14 + 1 is a multiple of the CRC-32C polynomial. Squaring is linear over
 * GF(2), so the same holds with x^128 in place of x. A word can therefore be dropped from the front of the
 * input after it has been XORed into five later words, each at a distance of `degree - exponent` words.
 */
import { kernelBytes } from "./crc32c-kernel.ts";

export const wordBytes = 16;
export const degree = 209;
export const exponents = [144, 54, 39, 14, 0];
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

/**
 * Returns undefined if the runtime has no WebAssembly SIMD (`--jitless`, old CPUs) or cannot reserve its
 * address space.
 */
export function createFold(): Fold | undefined {
  let kernel: InstanceType<typeof WebAssembly.Instance>["exports"];
  try {
    kernel = new WebAssembly.Instance(new WebAssembly.Module(kernelBytes())).exports;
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
