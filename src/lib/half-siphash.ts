/**
 * HalfSipHash-2-4 with 64-bit output (Aumasson, Bernstein). This keyed hash uses only 32-bit arithmetic,
 * which is fast in JavaScript. An attacker cannot construct collisions without the key.
 */

/** The two words of a key. */
export type HashKey = readonly [number, number];

export function randomHashKey(): HashKey {
  const [first, second] = crypto.getRandomValues(new Uint32Array(2));
  return [first!, second!];
}

/** Writes the two unsigned 32-bit halves of the hash to `into`. */
export function halfSipHash(bytes: Uint8Array, key: HashKey, into: Uint32Array): void {
  // The state is local, because the AOT compiler cannot infer that a variable of the module is an integer.
  let v0 = key[0] | 0;
  let v1 = key[1] ^ 0xee;
  let v2 = key[0] ^ 0x6c796765;
  let v3 = key[1] ^ 0x74656462;

  // One step for each word of the input, and then one for each half of the output.
  const words = (bytes.length >>> 2) + 1;
  for (let step = 0; step < words + 2; step++) {
    const isInput = step < words;
    const word = isInput ? wordAt(bytes, 4 * step) : 0;
    v3 ^= word;
    if (step === words) v2 ^= 0xee;
    if (step > words) v1 ^= 0xdd;

    for (let rounds = isInput ? 2 : 4; rounds > 0; rounds--) {
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
    }

    v0 ^= word;
    if (!isInput) into[step - words] = v1 ^ v3;
  }
}

/** The last word has the remaining bytes, and the input's length. */
function wordAt(bytes: Uint8Array, at: number): number {
  const { length } = bytes;
  if (at + 4 <= length)
    return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);

  let last = length << 24;
  for (let i = at; i < length; i++) last |= bytes[i]! << (8 * (i - at));
  return last;
}
