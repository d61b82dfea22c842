/** Workloads that each move more data than the memory limit, in a different way. A failed request rejects. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { create, type DescMessage, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { Client } from "../../../../src/client/client.ts";
import { put } from "../../../../src/client/methods/kv.ts";
import {
  RangeRequestSchema,
  RangeResponseSchema,
  TxnRequestSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { GrpcClient } from "../../../framework/grpc-client.ts";

type Clients = readonly GrpcClient[];

const timeoutMs = 300_000;
const objects = 20_000;
const objectBytes = 5_000;
const objectRange = { key: Buffer.from("objects/"), rangeEnd: Buffer.from("objects0") };
const objectKey = (index: number) => Buffer.from(`objects/${String(index).padStart(8, "0")}`);

const encode = <Schema extends DescMessage>(schema: Schema, message: MessageInitShape<Schema>) =>
  toBinary(schema, create(schema, message));
const callKv = (client: GrpcClient, method: string, request: Uint8Array) =>
  client.unary(`/etcdserverpb.KV/${method}`, request, timeoutMs);

/** Calls `send` `count` times, with `callers` calls in flight over all clients. */
export async function repeat<Caller>(
  clients: readonly Caller[],
  { count, callers }: { count: number; callers: number },
  send: (client: Caller, index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const caller = async (_: unknown, at: number) => {
    while (next < count) await send(clients[at % clients.length]!, next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

function putMany(client: GrpcClient, keys: readonly Uint8Array[], value: Uint8Array): Promise<unknown> {
  const success = keys.map((key) => ({ request: { case: "requestPut" as const, value: { key, value } } }));
  return callKv(client, "Txn", encode(TxnRequestSchema, { success }));
}

/** Resolves once a watcher of all objects has received `count` events, starting at the first revision. */
function watchObjects(client: GrpcClient, count: number): Promise<void> {
  return new Promise((resolve, reject) => {
    let received = 0;
    const call = client.call("/etcdserverpb.Watch/Watch", (message) => {
      const { events, canceled, cancelReason } = fromBinary(WatchResponseSchema, message);
      received += events.length;
      if (canceled) reject(new Error(`the watch was canceled: ${cancelReason}`));
      if (received >= count) resolve();
    });
    call.ended.then(() => reject(new Error("the watch stream closed")), reject);
    const value = { ...objectRange, startRevision: 1n, prevKv: true };
    call.send(encode(WatchRequestSchema, { requestUnion: { case: "createRequest", value } }));
  });
}

/** Updates ten keys per second. */
export async function lightLoad(clients: Clients, seconds: number): Promise<void> {
  const value = randomBytes(512);
  await repeat(clients.slice(0, 1), { count: 10 * seconds, callers: 1 }, (client, index) =>
    Promise.all([putMany(client, [objectKey(index % 200)], value), sleep(100)]),
  );
}

export function burst(clients: Clients): Promise<void> {
  const value = randomBytes(1024);
  return repeat(clients, { count: 10_000, callers: 200 }, (client, index) =>
    putMany(client, [objectKey(index % 1000)], value),
  );
}

export function writeObjects(clients: Clients): Promise<void> {
  const value = randomBytes(objectBytes);
  return repeat(clients, { count: objects / 10, callers: 50 }, (client, index) => {
    const keys = Array.from({ length: 10 }, (_, at) => objectKey(index * 10 + at));
    return putMany(client, keys, value);
  });
}

export function listPages(clients: Clients): Promise<void> {
  return repeat(clients, { count: 80, callers: 40 }, async (client, index) => {
    const range = { ...objectRange, key: objectKey((index * 500) % objects), limit: 500n };
    const response = await callKv(client, "Range", encode(RangeRequestSchema, range));
    assert.equal(fromBinary(RangeResponseSchema, response).kvs.length, 500);
  });
}

/** In order: the lists and the replay read what the first workload wrote. */
export const workloads: Readonly<
  Record<string, (clients: Clients, urls: readonly string[]) => Promise<unknown>>
> = {
  "100 MB of 5 kB objects, with a watcher": (clients) =>
    Promise.all([writeObjects(clients), watchObjects(clients[0]!, objects)]),
  "40 concurrent pages of 2.5 MB": listPages,
  "a list and a snapshot of 100 MB": async ([client]) => {
    const list = await callKv(client!, "Range", encode(RangeRequestSchema, objectRange));
    assert.equal(fromBinary(RangeResponseSchema, list).kvs.length, objects);
    let snapshotBytes = 0;
    const call = client!.call("/etcdserverpb.Maintenance/Snapshot", (message) => {
      snapshotBytes += message.length;
    });
    call.send(new Uint8Array());
    call.end();
    await call.ended;
    assert.ok(snapshotBytes > objects * objectBytes);
  },
  "two watchers that replay 100 MB": (clients) =>
    Promise.all(clients.slice(0, 2).map((client) => watchObjects(client, objects))),
  // With Bun's node:http2 as the client, some of these calls would be reset: it ignores smaller windows on
  // open streams.
  "150 concurrent puts of 1 MB": (_, urls) => {
    const clients = urls.map((url) => new Client({ endpoints: [url] }));
    const request = { key: Buffer.from("large"), value: randomBytes(1_000_000) };
    return repeat(clients, { count: 150, callers: 150 }, (client) => client.unary(put, request)).finally(
      () => {
        for (const client of clients) client.close();
      },
    );
  },
  "100,000 small keys in random order": (clients) => {
    const value = randomBytes(256);
    return repeat(clients, { count: 1_000, callers: 20 }, (client) => {
      const keys = Array.from({ length: 100 }, () => randomBytes(16));
      return putMany(client, keys, value);
    });
  },
};
