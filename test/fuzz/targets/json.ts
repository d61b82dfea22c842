/**
 * Compares the gateway's stepwise JSON conversion with one call to the library. The first byte of an input
 * selects the message type; the rest is JSON.
 */

import assert from "node:assert/strict";
import { type DescMessage, fromBinary, fromJson, type JsonValue, toBinary, toJson } from "@bufbuild/protobuf";
import { parseDocument } from "../../../src/api/http/json/requests.ts";
import { writeMessage } from "../../../src/api/http/json/responses.ts";
import { EtcdError } from "../../../src/codec/errors/etcd-error.ts";
import * as pb from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { randomMessage } from "../../../src/codec/testing/random-message.ts";
import { finish } from "../../../src/lib/steps.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import type { Random } from "../../framework/random.ts";
import { catchExpected, type Target } from "../target.ts";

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
  const json = input.slice(1);
  const bytes = catchExpected([EtcdError], () => finish(parseDocument(schema, json, 1_000_000)));
  if (bytes !== undefined) compare(schema, json, bytes);
}

function compare(schema: DescMessage, json: Uint8Array, bytes: Uint8Array): void {
  const message = fromBinary(schema, bytes);
  // The server never encodes requests as JSON, and their repeated numeric fields are packed.
  if (schema.name.endsWith("Response")) {
    const text = JSON.stringify(toJson(schema, message, { useProtoFieldName: true }));
    assert.equal([...writeMessage(schema, [toBinary(schema, message)])].join(""), text);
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
