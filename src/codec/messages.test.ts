import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import type { DescEnum, DescMessage, DescService } from "@bufbuild/protobuf";
import * as generated from "@bufbuild/protobuf";
import { tableFiles } from "../../scripts/message-tables.ts";
import { LeaseTimeToLiveResponseSchema } from "../gen/tables/etcdserverpb/rpc.ts";
import { concatBytes } from "../lib/bytes.ts";
import { Prng } from "../lib/prng.ts";
import { finish } from "../lib/steps.ts";
import { type EnumTable, layoutOf, type MessageTable, type ServiceTable } from "./message-table.ts";
import { create, decode, encode, fromBinary, toBinary, toBinaryChunks } from "./messages.ts";
import { DecodeError } from "./protowire-read.ts";
import { forSeeds, randomBytes, randomMessage } from "./testing/random-message.ts";

const files = [
  "authpb/auth",
  "etcdserverpb/raft_internal",
  "etcdserverpb/rpc",
  "etclitepb/explore",
  "grpc/health/v1/health",
  "leasepb/lease",
  "membershippb/membership",
  "mvccpb/kv",
  "v3electionpb/v3election",
  "v3lockpb/v3lock",
];

interface Pair<Desc, Table> {
  readonly desc: Desc;
  readonly table: Table;
}
const messages: Pair<DescMessage, MessageTable<DescMessage>>[] = [];
const enums: Pair<DescEnum, EnumTable>[] = [];
const services: Pair<DescService, ServiceTable>[] = [];
for (const file of files) {
  const descs = (await import(`../gen/${file}_pb.ts`)) as Record<string, unknown>;
  const tables = (await import(`../gen/tables/${file}.ts`)) as Record<string, unknown>;
  for (const [name, desc] of Object.entries(descs)) {
    const { kind } = desc as { kind?: string };
    const table = tables[name];
    const withMap = name === "HealthListResponseSchema";
    if (kind === "message" && !withMap) messages.push({ desc, table } as (typeof messages)[number]);
    if (kind === "enum") enums.push({ desc, table } as (typeof enums)[number]);
    if (kind === "service") services.push({ desc, table } as (typeof services)[number]);
  }
}

/** Converts a generated-code message to the plain object that `decode` should return. */
function plainOf(desc: DescMessage, message: object): object {
  const from = message as Record<string, unknown>;
  const into: Record<string, unknown> = {};
  for (const field of desc.fields) {
    const inner = (value: unknown) => (field.message ? plainOf(field.message, value as object) : value);
    const oneof = field.oneof && (from[field.oneof.localName] as { case?: string; value?: unknown });
    const value = oneof ? (oneof.case === field.localName ? oneof.value : undefined) : from[field.localName];
    if (value !== undefined) into[field.name] = Array.isArray(value) ? value.map(inner) : inner(value);
  }
  return into;
}

describe("message tables", () => {
  it("are up to date with the generator", () => {
    for (const [path, text] of tableFiles()) {
      const written = readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
      assert.equal(written, text, `${path} is out of date: run npm run gen`);
    }
  });

  it("match the descriptors", () => {
    assert.ok(messages.length > 120, `${messages.length}`);
    for (const { desc, table } of messages) {
      const expected = desc.fields
        .toSorted((a, b) => a.number - b.number)
        .map((field) => ({
          number: field.number,
          name: field.name,
          localName: field.localName,
          isRepeated: field.fieldKind === "list",
          isMap: false,
          hasPresence: field.fieldKind !== "list" && Boolean(field.message ?? field.oneof),
          oneof: field.oneof && { name: field.oneof.name, localName: field.oneof.localName },
          type:
            field.message?.typeName ??
            (field.enum ? "enum" : generated.ScalarType[field.scalar!]?.toLowerCase()),
        }));
      const actual = layoutOf(table).fields.map(({ scalar, enum: values, message, ...field }) => ({
        ...field,
        type: message?.typeName ?? (values ? "enum" : scalar),
      }));
      assert.deepEqual(actual, expected, desc.typeName);
      for (const field of desc.fields) assert.equal(field.jsonName, field.localName, desc.typeName);
    }
    for (const { desc, table } of enums) {
      const numbers = Object.fromEntries(desc.values.map(({ name, number }) => [name, number]));
      assert.deepEqual(table.numbers, numbers, desc.typeName);
    }
    for (const { desc, table } of services) {
      assert.equal(table.typeName, desc.typeName);
      assert.deepEqual(
        table.rows().map(([name, input, output, kind]) => [name, input.typeName, output.typeName, kind]),
        desc.methods.map((m) => [m.name, m.input.typeName, m.output.typeName, m.methodKind]),
      );
    }
  });
});

describe("table-driven messages", () => {
  it("are encoded and decoded like the generated code", () => {
    forSeeds(8, (random) => {
      for (const { desc, table } of messages) {
        const message = randomMessage(random, desc, { wide: true, depth: 3 });
        const bytes = generated.toBinary(desc, message);
        assert.deepEqual(toBinary(table, message), bytes, desc.typeName);
        assert.deepEqual(concatBytes(finish(toBinaryChunks(table, message))), bytes, desc.typeName);
        const decoded = generated.fromBinary(desc, bytes);
        assert.deepEqual(fromBinary(table, bytes), { ...decoded }, desc.typeName);
        assert.deepEqual(create(table, message), { ...decoded }, desc.typeName);
      }
    });
  });

  it("encode long lists in chunks and enforce the element limit when decoding", () => {
    const table = LeaseTimeToLiveResponseSchema;
    const init = { ID: 7n, keys: Array.from({ length: 3_000 }, (_, i) => Uint8Array.of(i)) };
    const chunks = finish(toBinaryChunks(table, init));
    assert.ok(chunks.length > 3, `${chunks.length} chunks`);
    assert.deepEqual(concatBytes(chunks), toBinary(table, create(table, init)));
    assert.equal(fromBinary(table, concatBytes(chunks), 3_000).keys.length, 3_000);
    assert.throws(() => fromBinary(table, concatBytes(chunks), 2_999), /keys has more than 2999 elements/);
  });

  it("round-trip as plain objects with .proto field names", () => {
    forSeeds(4, (random) => {
      for (const { desc, table } of messages) {
        const bytes = generated.toBinary(desc, randomMessage(random, desc, { wide: true, depth: 3 }));
        const plain = decode(table, bytes);
        assert.deepEqual(plain, plainOf(desc, generated.fromBinary(desc, bytes)), desc.typeName);
        assert.deepEqual(encode(table, plain), bytes, desc.typeName);
      }
    });
    assert.equal(encode(messages[0]!.table, {}).length, 0);
  });

  it("have the generated code's defaults", () => {
    for (const { desc, table } of messages) {
      const empty = { ...generated.create(desc) };
      assert.deepEqual(create(table), empty, desc.typeName);
      assert.deepEqual(fromBinary(table, new Uint8Array(0)), empty, desc.typeName);
      assert.equal(toBinary(table, create(table)).length, 0);
    }
  });

  it("merge concatenated encodings and skip unknown fields", () => {
    forSeeds(5, (random) => {
      for (const { desc, table } of messages) {
        const randomEncoding = () =>
          generated.toBinary(desc, randomMessage(random, desc, { wide: true, depth: 2 }));
        const unknown = Uint8Array.of(0xfa, 0xff, 0x7f, 3, 1, 2, 3);
        const bytes = new Uint8Array(Buffer.concat([randomEncoding(), unknown, randomEncoding()]));
        const expected = generated.fromBinary(desc, bytes, { readUnknownFields: false });
        assert.deepEqual(fromBinary(table, bytes), { ...expected }, desc.typeName);
      }
    });
  });

  it("either decode or throw DecodeError for arbitrary input", () => {
    const random = new Prng(7);
    let rejected = 0;
    for (let round = 0; round < 20; round++) {
      for (const { desc, table } of messages) {
        try {
          toBinary(table, fromBinary(table, randomBytes(random, random.below(40))));
        } catch (error) {
          assert.ok(error instanceof DecodeError, `${desc.typeName}: ${error}`);
          rejected++;
        }
      }
    }
    assert.ok(rejected > 100);
  });
});
