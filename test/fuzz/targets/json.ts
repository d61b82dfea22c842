/**
 * Compares the JSON gateway's mapping with the protobuf library's. The first byte of an input selects the
 * message type; the rest is JSON.
 */

import assert from "node:assert/strict";
import { type DescMessage, fromBinary, fromJson, type JsonValue, toBinary, toJson } from "@bufbuild/protobuf";
import type { MessageTable } from "../../../src/codec/message-table.ts";
import { randomMessage } from "../../../src/codec/testing/random-message.ts";
import { EtcdError } from "../../../src/errors/etcd-error.ts";
import * as pb from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import * as tables from "../../../src/gen/tables/etcdserverpb/rpc.ts";
import { parseCommon } from "../../../src/http/json/parse-common.ts";
import { parseDocument, parseMessage } from "../../../src/http/json/parse-message.ts";
import { ValueSplitter } from "../../../src/http/json/value-splitter.ts";
import { writeMessage } from "../../../src/http/json/write-message.ts";
import { Prng } from "../../../src/lib/prng.ts";
import { finish } from "../../../src/lib/steps.ts";
import type { Random } from "../../support/random.ts";
import { catchExpected, type Target } from "../target.ts";

const tableOf = (desc: DescMessage): MessageTable =>
  (tables as unknown as Record<string, MessageTable>)[`${desc.name}Schema`]!;
const schemas = Object.entries(pb)
  .filter(([name]) => /Re(?:quest|sponse)Schema$/.test(name))
  .map(([, schema]) => schema as DescMessage);

export function open(random: Random): Target {
  const seeds = schemas.map((schema, at) => {
    const message = randomMessage(new Prng(random.next()), schema, { wide: true, depth: 2 });
    return Buffer.concat([Uint8Array.of(at), Buffer.from(JSON.stringify(toJson(schema, message)))]);
  });
  const names = schemas.flatMap(({ fields }) => fields.map(({ name }) => `"${name}":`));
  const dictionary = [
    ...new Set(names),
    "null",
    "true",
    "1e3",
    "-0",
    "0.5e1",
    '"\\u0000"',
    '"\\ud800"',
    "{}",
    "[]",
  ];
  // The time limit is raised because the comparison with the library takes most of the time.
  return { seeds, dictionary, inputBytesMax: 64 * 1024, slowMs: 500, run: check };
}

function check(input: Uint8Array): void {
  const schema = schemas[(input[0] ?? 0) % schemas.length]!;
  const common = parseCommon(tableOf(schema), input.slice(1));
  if (common !== undefined) assert.deepEqual(common, finish(parseDocument(tableOf(schema), input.slice(1))));
  const values = catchExpected([EtcdError], () => {
    const splitter = new ValueSplitter(1_000_000);
    const found = [...splitter.push(input.slice(1))];
    const last = splitter.end();
    return last ? [...found, last] : found;
  });
  for (const json of values ?? []) {
    const bytes = catchExpected([EtcdError], () => finish(parseMessage(tableOf(schema), json)));
    if (bytes !== undefined) compare(schema, json, bytes);
  }
}

function compare(schema: DescMessage, json: Uint8Array, bytes: Uint8Array): void {
  const message = fromBinary(schema, bytes);
  // The server never encodes requests as JSON, and their repeated numeric fields are packed.
  if (schema.name.endsWith("Response")) {
    const text = JSON.stringify(toJson(schema, message, { useProtoFieldName: true }));
    assert.equal([...writeMessage(tableOf(schema), [toBinary(schema, message)])].join(""), text);
  }
  // The library rejects some input that Go's protobuf implementation accepts. Input that the library accepts
  // must decode to the same value.
  let reference: unknown;
  try {
    const value = JSON.parse(new TextDecoder().decode(json)) as JsonValue;
    reference = fromJson(schema, value, { ignoreUnknownFields: true });
  } catch {
    return;
  }
  assert.deepEqual(message, reference);
}
