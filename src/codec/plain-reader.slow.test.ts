/** Fuzzes the reader of responses against the generated codec. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as library from "@bufbuild/protobuf";
import { concatBytes } from "../lib/bytes.ts";
import type { Prng } from "../lib/testing/prng.ts";
import { fromBinary, type MessageName, schemaOf } from "./messages.ts";
import { otherSchemas } from "./other-schemas.ts";
import { readPlain } from "./plain-reader.ts";
import { DecodeError, Reader } from "./protowire-read.ts";
import { schemas } from "./schemas.ts";
import { forSeeds, mutate, randomMessage } from "./testing/random-message.ts";

type Fields = Record<string, unknown>;

/** Every message except the one with a map, which is never decoded. */
const names = Object.values({ ...otherSchemas, ...schemas })
  .flatMap((desc) => ("kind" in desc && desc.kind === "message" ? [desc.name as MessageName] : []))
  .filter((name) => name !== "HealthListResponse");

const randomEncoding = (random: Prng, name: MessageName): Uint8Array =>
  library.toBinary(schemaOf(name), randomMessage(random, schemaOf(name), { wide: true, depth: 3 }));

function memberOf({ localName, oneof }: library.DescField, message: Fields): unknown {
  if (oneof === undefined) return message[localName];

  const selected = message[oneof.localName] as Fields;
  return selected.case === localName ? selected.value : undefined;
}

/** Uses the library's descriptors, and not the table of fields that the reader uses. */
function toPlain(desc: library.DescMessage, message: unknown): Fields {
  const plain: Fields = {};
  for (const field of desc.fields.toSorted((a, b) => a.number - b.number)) {
    const value = memberOf(field, message as Fields);
    if (value === undefined) continue;

    const convert = (item: unknown) => (field.message ? toPlain(field.message, item) : item);
    plain[field.name] = Array.isArray(value) ? value.map(convert) : convert(value);
  }
  return plain;
}

function outcomeOf(decode: () => unknown): unknown {
  try {
    return decode();
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return error.message;
  }
}

describe("readPlain", () => {
  it("equals the library for valid messages, also if they are concatenated or have unknown fields", () => {
    const unknownField = Uint8Array.of(0xfa, 0xff, 0x7f, 3, 1, 2, 3);
    forSeeds(40, (random) => {
      for (const name of names) {
        const encodings = Array.from({ length: 1 + random.below(3) }, () => randomEncoding(random, name));
        const bytes = concatBytes(encodings.flatMap((encoding) => [encoding, unknownField]));

        const expected = toPlain(schemaOf(name), library.fromBinary(schemaOf(name), bytes));
        const actual = readPlain(new Reader(bytes), name) as Fields;
        assert.deepEqual(actual, expected, name);
        assert.deepEqual(Object.keys(actual), Object.keys(expected), name);
      }
    });
  });

  // The library accepts input that protobuf-go rejects, so the reference is the server's decoder.
  it("accepts and rejects the same mutated messages as fromBinary", () => {
    const counts = { accepted: 0, rejected: 0 };
    forSeeds(100, (random) => {
      for (const name of names) {
        const bytes = mutate(random, randomEncoding(random, name));

        const expected = outcomeOf(() => toPlain(schemaOf(name), fromBinary(name, bytes)));
        const actual = outcomeOf(() => readPlain(new Reader(bytes), name));
        assert.deepEqual(actual, expected, name);
        counts[typeof actual === "string" ? "rejected" : "accepted"]++;
      }
    });
    assert.ok(counts.accepted > 1_000 && counts.rejected > 1_000, JSON.stringify(counts));
  });
});
