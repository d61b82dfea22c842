/**
 * Random permissions and ranges over a small alphabet, including reversed and open-ended ranges and empty
 * keys.
 */
import type { KeyPermission } from "../../../codec/auth-row.ts";
import { fromBinaryKey } from "../../../lib/binary-key.ts";
import type { Prng } from "../../../lib/testing/prng.ts";

const letters = ["a", "b", "c", "d", "e", "f", "g", "h"];

export interface RandomRanges {
  readonly permissions: readonly KeyPermission[];
  readonly queries: readonly (readonly [key: Uint8Array, rangeEnd: Uint8Array])[];
}

export function randomRanges(random: Prng, queryCount: number): RandomRanges {
  const randomKey = (): string => {
    const kind = random.below(12);
    if (kind === 0) return "";
    if (kind === 1) return "\0";
    return random.pick(letters) + (kind < 4 ? "\0" : "");
  };
  const bytes = (): Uint8Array => fromBinaryKey(randomKey());
  const permission = (): KeyPermission => ({ type: random.below(3), key: bytes(), rangeEnd: bytes() });
  const permissions = Array.from({ length: random.below(random.pick([4, 8, 24])) }, permission);
  return { permissions, queries: Array.from({ length: queryCount }, () => [bytes(), bytes()] as const) };
}
