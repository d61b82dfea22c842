/**
 * Generates requests from their protobuf descriptors, so that a new field is covered without a change here.
 */
import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import type { Prng } from "../../../src/lib/testing/prng.ts";

/** A message in the form that `create` accepts. */
export type Fields = Record<string, unknown>;

const letters = ["\0", "a", "b", "/", "\xff"];
/** The keys that may exist, as binary strings. */
export const keys = letters.flatMap((first) => ["", ...letters].map((second) => first + second));
export const leases = [101n, 102n, 103n];

export const bytesOf = (text: string): Uint8Array => Buffer.from(text, "latin1");
export const textOf = (bytes: unknown): string => Buffer.from((bytes ?? []) as Uint8Array).toString("latin1");

/** Returns a range of any shape: a single key, a prefix, open-ended, arbitrary, empty or reversed. */
export function randomRange(random: Prng): [key: string, rangeEnd: string] {
  const key = random.chance(0.03) ? "" : random.pick(keys);
  const prefixEnd = key.slice(0, -1) + String.fromCharCode((key.charCodeAt(key.length - 1) + 1) & 0xff);
  return [key, random.pick(["", "", "\0", prefixEnd, prefixEnd, random.pick(keys), random.pick(keys)])];
}

/**
 * Sets any subset of the fields. Most keys and ranges come from `likely`, so that many requests are
 * permitted.
 */
export function randomMessage(
  random: Prng,
  schema: DescMessage,
  likely: readonly (readonly [string, string])[],
  depth = 0,
): Fields {
  const [key, rangeEnd] = random.chance(0.7) ? random.pick(likely) : randomRange(random);
  const randomValue = (field: DescField): unknown => {
    if (field.message) return randomMessage(random, field.message, likely, depth + 1);
    if (field.enum) return random.pick(field.enum.values).number;
    if (field.scalar === ScalarType.BOOL) return true;
    if (field.localName === "key") return bytesOf(key);
    if (field.localName === "rangeEnd") return bytesOf(rangeEnd);
    if (field.scalar === ScalarType.BYTES) return bytesOf(random.pick(letters));
    if (field.name === "lease" || field.name === "ID") return random.pick([...leases, 999n]);
    return BigInt(random.below(8) - 1);
  };
  const message: Fields = {};
  for (const member of schema.members) {
    if (member.kind === "oneof") {
      const field = random.pick(member.fields);
      message[member.localName] = { case: field.localName, value: randomValue(field) };
    } else if (member.fieldKind === "list") {
      message[member.localName] = Array.from({ length: depth > 3 ? 0 : random.below(3) }, () =>
        randomValue(member),
      );
    } else if (
      /^(key|rangeEnd|ID|name|part|separator|leader)$/.test(member.localName) ||
      random.chance(0.25)
    ) {
      message[member.localName] = randomValue(member);
    }
  }
  return message;
}
