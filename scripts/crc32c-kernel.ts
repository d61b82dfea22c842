/**
 * Assembles the kernel of src/lib/crc32c-fold.ts into src/lib/crc32c-kernel.ts. Bun compiles WebAssembly
 * ahead of time only if the module is a literal, and interprets any other.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { degree, exponents, wordBytes } from "../src/lib/crc32c-fold.ts";

const distances = exponents.map((exponent) => (degree - exponent) * wordBytes);

/**
 * Builds a module with one page of memory `m` and this function:
 *
 *     f(end) { at = 0; do { word = m[at]; for (d of distances) m[at + d] ^= word; at += 16 } while (at < end)
 *     }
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

const output = new URL("../src/lib/crc32c-kernel.ts", import.meta.url);
const text = `// Written by scripts/crc32c-kernel.ts, which has the source: \`npm run gen\`.

declare function atob(base64: string): string;

const base64 =
  "${Buffer.from(assembleKernel()).toString("base64")}";

/** Returns the WebAssembly module of crc32c-fold.ts. */
export const kernelBytes = (): Uint8Array => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
`;
if (readFileSync(output, "utf8") !== text) writeFileSync(output, text);
