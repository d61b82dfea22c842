import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Client } from "../../../src/client/client.ts";
import type { MessageStream } from "../../../src/client/message-stream.ts";
import { compact, deleteRange, put } from "../../../src/client/methods/kv.ts";
import { watch } from "../../../src/client/methods/watch.ts";
import type { WatchCreateRequest, WatchRequest, WatchResponse } from "../../../src/codec/gen/plain.ts";
import type { PlainInit } from "../../../src/codec/services.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { metricIn, type ProxyFixture, withProxy } from "./with-proxy.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const text = (value: Uint8Array | undefined): string => Buffer.from(value ?? []).toString();
type Stream = MessageStream<WatchRequest, WatchResponse>;

async function openWatch(
  client: Client,
  create: PlainInit<WatchCreateRequest>,
): Promise<{ stream: Stream; created: WatchResponse }> {
  const stream = await client.duplex(watch);
  return { stream, created: await createWatch(stream, create) };
}

async function createWatch(stream: Stream, create: PlainInit<WatchCreateRequest>): Promise<WatchResponse> {
  stream.send({ create_request: create });
  const created = await next(stream);
  assert.ok(created.created);
  return created;
}

async function next(stream: Stream): Promise<WatchResponse> {
  const response = await stream.next();
  assert.ok(response !== undefined, "the stream closed");
  return response;
}

/** Reads until `count` events have arrived. */
async function events(stream: Stream, count: number): Promise<string[]> {
  const seen: string[] = [];
  while (seen.length < count) {
    for (const { type, kv } of (await next(stream)).events) {
      seen.push(type === 0 ? `${text(kv?.key)}=${text(kv?.value)}` : `-${text(kv?.key)}`);
    }
  }
  return seen;
}

const set = async (client: Client, key: string, value: string): Promise<bigint> =>
  (await client.unary(put, { key: bytes(key), value: bytes(value) })).header?.revision ?? 0n;

const watchersAtServer = ({ serverMetric }: ProxyFixture): number =>
  serverMetric("etcd_debugging_mvcc_watcher_total");
const streamsAtServer = ({ serverMetric }: ProxyFixture): number =>
  serverMetric("etcd_debugging_mvcc_watch_stream_total");

/** Reads events up to revision `last`, and checks that their revisions increase. */
async function readWithoutDuplicates(stream: Stream, last: bigint): Promise<void> {
  let revision = 0n;
  while (revision < last) {
    for (const { kv } of (await next(stream)).events) {
      assert.ok((kv?.mod_revision ?? 0n) > revision, "duplicate event");
      revision = kv?.mod_revision ?? 0n;
    }
  }
}

describe("watches through the proxy", () => {
  it("of 100 clients share one upstream watch and stream", async () => {
    await withProxy([], async (fixture) => {
      const { client, get } = fixture;
      const watches: Stream[] = [];
      for (let i = 0; i < 100; i++) {
        watches.push((await openWatch(client, { key: bytes("a") })).stream);
        // Some watches are created between writes.
        if (i % 10 === 0) await set(client, "a", `early ${i}`);
      }
      const last = await set(client, "a", "last");
      for (const stream of watches) await readWithoutDuplicates(stream, last);

      await eventually("the watches to coalesce", () => watchersAtServer(fixture) === 1);
      assert.equal(streamsAtServer(fixture), 1);
      const { text: metrics } = await get("/proxy/metrics");
      assert.equal(metricIn(metrics, "etcd_grpc_proxy_watchers_coalescing_total"), 99);
      assert.ok(metricIn(metrics, "etcd_grpc_proxy_events_coalescing_total") >= 99);
      for (const stream of watches) stream.cancel();
      await eventually(
        "the watches to coalesce",
        () => watchersAtServer(fixture) === 0 && streamsAtServer(fixture) === 0,
      );
      assert.deepEqual(fixture.proxy.watches.counts, { broadcasts: 0, sessions: 0, groups: 0 });
    });
  });

  it("from an old revision are coalesced once they have caught up", async () => {
    await withProxy([], async (fixture) => {
      const { client } = fixture;
      const first = await set(client, "k", "1");
      await set(client, "k", "2");
      const now = await openWatch(client, { key: bytes("k") });
      const old = await openWatch(client, { key: bytes("k"), start_revision: first });
      assert.deepEqual(await events(old.stream, 2), ["k=1", "k=2"]);
      await set(client, "k", "3");
      assert.deepEqual(await events(old.stream, 1), ["k=3"]);
      assert.deepEqual(await events(now.stream, 1), ["k=3"]);
      await eventually("the watches to coalesce", () => watchersAtServer(fixture) === 1);
      await client.unary(deleteRange, { key: bytes("k") });
      assert.deepEqual(await events(old.stream, 1), ["-k"]);
      assert.deepEqual(await events(now.stream, 1), ["-k"]);
    });
  });

  it("are coalesced without a new event, by means of a progress request", async () => {
    await withProxy([], async (fixture) => {
      const { client } = fixture;
      const first = await set(client, "k", "1");
      const now = await openWatch(client, { key: bytes("k") });
      const old = await openWatch(client, { key: bytes("k"), start_revision: first });
      assert.deepEqual(await events(old.stream, 1), ["k=1"]);
      await eventually("one watch", () => watchersAtServer(fixture) === 1);
      await set(client, "k", "2");
      assert.deepEqual(await events(old.stream, 1), ["k=2"]);
      assert.deepEqual(await events(now.stream, 1), ["k=2"]);
    });
  });

  it("with different filters or prev_kv are not coalesced", async () => {
    await withProxy([], async (fixture) => {
      const { client } = fixture;
      await set(client, "k", "0");
      const all = await openWatch(client, { key: bytes("k"), prev_kv: true });
      const deletes = await openWatch(client, { key: bytes("k"), filters: [0] });
      await eventually("the watches to coalesce", () => watchersAtServer(fixture) === 2);
      await set(client, "k", "1");
      await client.unary(deleteRange, { key: bytes("k") });
      const { events: seen } = await next(all.stream);
      assert.equal(text(seen[0]?.prev_kv?.value), "0");
      assert.deepEqual(await events(deletes.stream, 1), ["-k"]);
    });
  });

  it("respond to invalid requests as a server does", async () => {
    await withProxy([], async ({ client, direct }) => {
      await set(client, "k", "1");
      const requests: PlainInit<WatchCreateRequest>[] = [
        { key: bytes("k"), start_revision: -1n },
        { key: bytes("k"), range_end: bytes("a") },
        { key: bytes("k"), watch_id: 7n },
        { key: bytes("k"), watch_id: 7n },
        { key: bytes("k") },
        { key: bytes(""), range_end: Uint8Array.of(0) },
      ];
      const responses: WatchResponse[][] = [];
      for (const one of [client, direct]) {
        const stream = await one.duplex(watch);
        const seen: WatchResponse[] = [];
        for (const create of requests) seen.push(await createWatch(stream, create));
        stream.send({ cancel_request: { watch_id: 7n } });
        seen.push(await next(stream));
        stream.send({ progress_request: {} });
        seen.push(await next(stream));
        responses.push(seen.map((response) => ({ ...response, header: undefined })));
        stream.cancel();
      }
      assert.deepEqual(responses[0], responses[1]);
    });
  });

  it("report the current revision to a progress request that directly follows their creation", async () => {
    await withProxy([], async ({ client }) => {
      const first = await set(client, "other", "1");
      // An event proves that the upstream stream is open.
      const { stream } = await openWatch(client, { key: bytes("other"), start_revision: first });
      await events(stream, 1);
      const last = await set(client, "other", "2");
      await events(stream, 1);

      stream.send({ create_request: { key: bytes("k"), start_revision: first } });
      stream.send({ progress_request: {} });
      assert.ok((await next(stream)).created);
      assert.equal((await next(stream)).header?.revision, last);
    });
  });

  it("start after the revision in their created response", async () => {
    await withProxy([], async ({ client, direct }) => {
      const before = await set(direct, "k", "1");
      const { created, stream } = await openWatch(client, { key: bytes("k") });
      assert.equal(created.header?.revision, before);
      assert.notEqual(created.header?.cluster_id, 0n);
      const after = await set(direct, "k", "2");
      const { events: seen, header } = await next(stream);
      assert.deepEqual([seen.length, seen[0]?.kv?.mod_revision, header?.revision], [1, after, after]);
    });
  });

  it("are cancelled individually when their start revision is compacted", async () => {
    await withProxy([], async ({ client }) => {
      const first = await set(client, "k", "1");
      await set(client, "k", "2");
      const last = await set(client, "k", "3");
      const now = await openWatch(client, { key: bytes("k") });
      await client.unary(compact, { revision: last, physical: true });
      const old = await openWatch(client, { key: bytes("k"), start_revision: first });
      const end = await next(old.stream);
      assert.deepEqual([end.canceled, end.compact_revision], [true, last]);
      await set(client, "k", "4");
      assert.deepEqual(await events(now.stream, 1), ["k=4"]);
    });
  });

  it("buffer little for a slow client and lose no events", async () => {
    await withProxy([], async (fixture) => {
      const { client, another, proxy } = fixture;
      const value = "x".repeat(256 * 1024);
      const slow = await openWatch(await another(), { key: bytes("k") });
      const quick = await openWatch(client, { key: bytes("k") });
      let revision = 0n;
      const count = 40;
      const quickly = events(quick.stream, count);
      for (let i = 0; i < count; i++) revision = await set(client, "k", value);
      assert.equal((await quickly).length, count);
      // The slow watcher has been detached from the broadcast until its client reads.
      await eventually("the watches to coalesce", () => proxy.watches.counts.broadcasts === 1);
      const { text: metrics } = await fixture.get("/proxy/metrics");
      assert.equal(metricIn(metrics, "etcd_grpc_proxy_watchers_coalescing_total"), 0);
      const revisions: bigint[] = [];
      while (revisions.at(-1) !== revision) {
        for (const { kv } of (await next(slow.stream)).events) revisions.push(kv?.mod_revision ?? 0n);
      }
      assert.equal(revisions.length, count);
      assert.deepEqual(
        revisions,
        [...new Set(revisions)].sort((a, b) => Number(a - b)),
      );
    });
  });
});
