import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { type WatchResponse, WatchResponseSchema } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { headerPrefix } from "../../../codec/header.ts";
import type { Revision } from "../../../lib/ids.ts";
import { finish } from "../../../lib/steps.ts";
import { eventBatchOf } from "../../../state/mvcc/testing/recording-sink.ts";
import type { StoreEvent } from "../../../state/mvcc/types.ts";
import type { EventBatch } from "../../../state/mvcc/watch/event-batch.ts";
import type { WatcherInfo } from "../../../state/mvcc/watch/types.ts";
import { ServerSendBudget } from "../../../transport/admission/send-budget.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import { noConnection } from "../../../transport/testing/no-connection.ts";
import type { WatchService } from "../server-view.ts";
import { WatchResponseWriter } from "./response-writer.ts";

const maxRequestBytes = 1000;
/** etcd's limit: the maximum request size plus 512 KiB. */
const limit = maxRequestBytes + 524_288;

const header = (revision: number) => ({
  prefix: headerPrefix({ clusterId: 1n, memberId: 2n }),
  revision,
  raftTerm: 3,
});
const server = {
  settings: { maxRequestBytes },
  headerAt: header,
  store: { revision: 9 },
} as unknown as WatchService;

/** A call that takes `capacity` responses before it reports that it is full. */
function callAccepting(capacity: number) {
  const sent: Uint8Array[] = [];
  const bodies: (readonly Uint8Array[])[] = [];
  const call = {
    peer: {},
    capacity,
    writeSharedPayload(head: Uint8Array, payload: readonly Uint8Array[]) {
      sent.push(Buffer.concat([head, ...payload]));
      bodies.push(payload);
      return --call.capacity > 0;
    },
  };
  const writer = new WatchResponseWriter(server, call as unknown as GrpcCall, () => {});
  const take = () => sent.splice(0).map((message) => fromBinary(WatchResponseSchema, message));
  return { call, writer, sent, bodies, take };
}

/** Builds a batch of events whose values have the given sizes. */
function batchOf(valueBytes: readonly number[], revisionOf = (_index: number) => 9): EventBatch {
  const batch = eventBatchOf(
    valueBytes.map((length, i) => {
      const head = { createRevision: 0, modRevision: 0, version: 0, lease: 0n };
      const kv = { ...head, key: Uint8Array.of(i), value: new Uint8Array(length) };
      return { kind: "put", modRevision: revisionOf(i), binaryKey: "k", kv } as unknown as StoreEvent;
    }),
  );
  finish(batch.encode(false));
  return batch;
}

const watcher = (id: bigint, fragment = false) =>
  ({ id, prevKv: false, fragment, replayUpTo: 0 }) as WatcherInfo;

/** The responses to one revision whose events have values of these sizes. */
function responsesTo(
  valueBytes: readonly number[],
  fragment: boolean,
): { sizes: number[]; sent: WatchResponse[] } {
  const { writer, sent, take } = callAccepting(Number.POSITIVE_INFINITY);
  assert.equal(writer.events(watcher(5n, fragment), batchOf(valueBytes), 9 as Revision, false), true);
  return { sizes: sent.map(({ length }) => length), sent: take() };
}

const fragmentsOf = (sent: readonly WatchResponse[]) =>
  sent.map(({ fragment, events }) => [fragment, events.length]);

describe("A large revision", () => {
  it("is fragmented once it reaches the request size limit plus gRPC overhead", () => {
    const { sizes: small } = responsesTo([200_000, 200_000], true);
    const spare = limit - small[0]!;
    assert.deepEqual(fragmentsOf(responsesTo([200_000, 200_000 + spare - 1], true).sent), [[false, 2]]);
    assert.deepEqual(fragmentsOf(responsesTo([200_000, 200_000 + spare], true).sent), [
      [true, 1],
      [false, 1],
    ]);
  });

  it("uses as few fragments as possible, each below the limit", () => {
    const { sent, sizes } = responsesTo([200_000, 200_000, 200_000, 100_000, 300_000], true);
    assert.deepEqual(fragmentsOf(sent), [
      [true, 2],
      [true, 2],
      [false, 1],
    ]);
    assert.ok(sizes.every((size) => size < limit));
    assert.deepEqual(
      sent.flatMap(({ events }) => events.map(({ kv }) => kv!.key[0])),
      [0, 1, 2, 3, 4],
    );
  });

  it("is never split within an event, or for watchers that did not request fragments", () => {
    assert.deepEqual(fragmentsOf(responsesTo([600_000, 600_000], true).sent), [
      [true, 1],
      [false, 1],
    ]);
    assert.deepEqual(fragmentsOf(responsesTo([600_000], true).sent), [[false, 1]]);
    assert.deepEqual(fragmentsOf(responsesTo([600_000, 600_000], false).sent), [[false, 2]]);
  });
});

describe("Events of several revisions", () => {
  /** Header revision and number of events of each response, for events at revisions 2, 2, 3, 4, 5 and 6. */
  function boundaries(isBehind: boolean, valueBytes: number): number[][] {
    const { writer, take } = callAccepting(Number.POSITIVE_INFINITY);
    const batch = batchOf(new Array(6).fill(valueBytes), (index) => Math.max(2, index + 1));
    writer.events(watcher(1n), batch, 9 as Revision, isBehind);
    return take().map(({ header, events }) => [Number(header!.revision), events.length]);
  }

  it("are sent one revision per response, with that revision in the header", () => {
    assert.deepEqual(boundaries(false, 10), [
      [2, 2],
      [3, 1],
      [4, 1],
      [5, 1],
      [6, 1],
    ]);
  });

  it("share a response only if the watcher is behind, and only up to 256 KiB", () => {
    assert.deepEqual(boundaries(true, 10), [[9, 6]]);
    assert.deepEqual(boundaries(true, 100_000), [
      [2, 2],
      [4, 2],
      [9, 2],
    ]);
  });
});

describe("A watch stream whose client does not read", () => {
  const revision = 9 as Revision;

  it("queues responses in order until the call drains", () => {
    const { call, writer, take } = callAccepting(1);
    const batch = batchOf([10]);
    const ids = () => take().map(({ watchId }) => watchId);
    for (const id of [1n, 2n, 3n]) assert.equal(writer.events(watcher(id), batch, revision, false), false);
    writer.canceled(2n);
    assert.deepEqual(ids(), [1n]);
    call.capacity = 2;
    assert.equal(writer.flush(), false);
    assert.deepEqual(ids(), [2n, 3n]);
    call.capacity = 2;
    assert.equal(writer.flush(), true);
    assert.deepEqual(
      take().map(({ watchId, canceled }) => [watchId, canceled]),
      [[2n, true]],
    );
    assert.equal(writer.events(watcher(3n), batch, revision, false), false);
    assert.deepEqual(ids(), [3n]);
  });

  it("accepts large new events above its high-water mark while the send budget is nearly empty", () => {
    const accepts = (valueBytes: number, replayUpTo: number, usedBytes: number, isOwn: boolean) => {
      const server = new ServerSendBudget({} as never, { connectionBytes: 4000, serverBytes: 80_000 });
      const { call, writer } = callAccepting(0);
      const sendBudget = server.open(noConnection);
      call.peer = { sendBudget };
      (isOwn ? sendBudget : server.open(noConnection)).changePending(usedBytes);
      return writer.events({ ...watcher(1n), replayUpTo }, batchOf([valueBytes]), revision, false);
    };
    assert.equal(accepts(5000, 0, 999, true), true);
    assert.equal(accepts(5000, 0, 1000, true), false, "a quarter of the connection limit");
    assert.equal(accepts(5000, 0, 9999, false), true);
    assert.equal(accepts(5000, 0, 10_000, false), false, "an eighth of the server limit");
    assert.equal(accepts(10, 0, 0, true), false, "a small event");
    assert.equal(accepts(5000, 9, 0, true), false, "a replayed event");
  });

  it("shares the retained batch between all watchers and accepts no other", () => {
    const { writer, bodies, call } = callAccepting(1);
    const batch = batchOf([100_000, 100_000]);
    assert.equal(writer.keeps(batch), false);
    writer.events(watcher(1n), batch, revision, false);
    assert.equal(writer.keeps(batch), true);
    assert.equal(writer.keeps(batchOf([100_000, 100_000])), false);
    for (let id = 2n; id <= 200n; id++) writer.events(watcher(id), batch, revision, false);
    call.capacity = Number.POSITIVE_INFINITY;
    assert.equal(writer.flush(), true);
    assert.equal(bodies.length, 200);
    assert.equal(new Set(bodies).size, 1);
    assert.equal(writer.keeps(batch), false);
  });
});
