/** A parser with an injected bug that random inputs are unlikely to reach without coverage guidance. */
import { catchExpected, type Target } from "./target.ts";

class ParseError extends Error {}

/** Parses "KV", a length byte and that many bytes. */
function parse(bytes: Uint8Array): number {
  if (bytes[0] !== 0x4b) throw new ParseError("no K");
  if (bytes[1] !== 0x56) throw new ParseError("no V");
  const length = bytes[2] ?? 0;
  if (length <= 200) return length;
  // Injected bug: reads past the end of the input.
  return [...new Uint8Array(length - 100)].map((_, at) => bytes[3 + at]!.toString()).length;
}

export const buggyTarget: Target = {
  seeds: [new Uint8Array(3)],
  run(input) {
    catchExpected([ParseError], () => parse(input));
  },
};
