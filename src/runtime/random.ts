/** Random numbers from the operating system. */
import { randomBytes, randomFillSync } from "node:crypto";

/** Returns a cryptographically secure 32-bit number. */
export function randomU32(): number {
  return randomBytes(4).readUInt32LE(0);
}

/** A pool of unused random numbers. Requesting them one at a time is ten times slower. */
const numbers = new BigUint64Array(64);
let next = numbers.length;

/** Returns a cryptographically secure 64-bit number. */
export function randomU64(): bigint {
  if (next === numbers.length) {
    randomFillSync(numbers);
    next = 0;
  }
  return numbers[next++]!;
}
