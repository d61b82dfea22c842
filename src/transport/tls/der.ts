/** Splits DER (X.690) into its elements, without building a tree. */

export interface Element {
  readonly tag: number;
  readonly body: Buffer;
  /** The element including its tag and length. */
  readonly encoded: Buffer;
}

/**
 * Yields the sibling elements in `der`. It does not recurse, so deep nesting is harmless.
 * @throws The result of `malformed` if a length is invalid, or leads past the end.
 */
export function* walkElements(der: Buffer, malformed: () => Error): Generator<Element, undefined> {
  let at = 0;
  while (at < der.length) {
    // The byte after the tag is the length itself, or 0x80 plus the number of bytes that hold it.
    const first = der[at + 1] ?? 0x80;
    const lengthBytes = first < 0x80 ? 0 : first - 0x80;
    const start = at + 2 + lengthBytes;
    // 0x80 is the indefinite length form, which DER forbids.
    if (first === 0x80 || lengthBytes > 4 || start > der.length) throw malformed();

    const length = lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes);
    const end = start + length;
    if (end > der.length) throw malformed();

    yield { tag: der[at]!, body: der.subarray(start, end), encoded: der.subarray(at, end) };
    at = end;
  }
}
