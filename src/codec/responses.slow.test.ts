/** Checks that encoded responses are byte-identical to those of the generated code. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import type { LeaseId } from "../lib/ids.ts";
import type { Prng } from "../lib/testing/prng.ts";
import type { ResponseChunk } from "./delete-range.ts";
import { encodeDeleteRangeResponse, encodeDeleteRangeResponseChunks } from "./delete-range.ts";
import * as pb from "./gen/etcdserverpb/rpc_pb.ts";
import { type Event, EventSchema, KeyValueSchema } from "./gen/mvccpb/kv_pb.ts";
import { encodeHeader, type HeaderFields, headerPrefix } from "./header.ts";
import { decodeKeyValue, encodeKeyValue } from "./key-value.ts";
import type { KeyValue } from "./kv.ts";
import { encodeLeaseResponse } from "./lease.ts";
import { encodePutResponse } from "./put.ts";
import {
  encodeRangeEnd,
  encodeRangeResponse,
  encodeRangeRow,
  encodeRangeStreamEnd,
  encodeRangeStreamRows,
} from "./range.ts";
import {
  encodedRange,
  encodeRangeRows,
  plainDeleteRangeResponse,
  plainKeyValue,
  plainPutResponse,
  plainRangeResponse,
  plainTxnResponse,
} from "./testing/plain.ts";
import { forSeeds, randomBytes, randomMessage } from "./testing/random-message.ts";
import { encodeTxnResponse, encodeTxnResponseChunks } from "./txn-response.ts";
import { encodeWatchEvents, encodeWatchResponse, type WatchEvent } from "./watch.ts";

const rounds = 300;
const options = { wide: false, depth: 6 };

/** Returns a random header both as a generated message and as `HeaderFields`. */
function randomHeader(random: Prng): { header: pb.ResponseHeader; fields: HeaderFields } {
  const header = randomMessage(random, pb.ResponseHeaderSchema, options);
  if (random.chance(0.5)) header.memberId = 0xfedc_ba98_7654_3210n;
  return { header, fields: headerFields(header) };
}

function headerFields(header: pb.ResponseHeader): HeaderFields {
  return {
    prefix: headerPrefix(header),
    revision: Number(header.revision),
    raftTerm: Number(header.raftTerm),
  };
}

function join(chunks: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(chunks.flatMap((chunk) => [...chunk]));
}

describe("responses", () => {
  it("encodes a header-only response", () =>
    forSeeds(rounds, (random) => {
      const { header, fields } = randomHeader(random);
      const message = create(pb.CompactionResponseSchema, { header });
      assert.deepEqual(encodeHeader(fields), toBinary(pb.CompactionResponseSchema, message));
    }));

  it("encodes and decodes KeyValue", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, KeyValueSchema, options);
      if (random.chance(0.5)) message.lease = random.pick([-1n, -(1n << 63n), (1n << 63n) - 1n]);
      const bytes = toBinary(KeyValueSchema, message);
      assert.deepEqual(encodeKeyValue(plainKeyValue(message)), bytes);
      assert.deepEqual(decodeKeyValue(bytes), plainKeyValue(message));
    }));

  it("encodes PutResponse", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, pb.PutResponseSchema, options);
      const { header, fields } = randomHeader(random);
      message.header = header;
      const bytes = toBinary(pb.PutResponseSchema, message);
      assert.deepEqual(encodePutResponse(fields, plainPutResponse(message)), bytes);
    }));

  it("encodes RangeResponse in one buffer and in chunks", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, pb.RangeResponseSchema, options);
      const { header, fields } = randomHeader(random);
      message.header = header;
      const bytes = toBinary(pb.RangeResponseSchema, message);
      const plain = plainRangeResponse(message);
      assert.deepEqual(encodeRangeResponse(fields, plain), bytes);
      for (const kv of plain.kvs.filter(({ value }) => value.length > 0))
        assert.deepEqual(join(encodeRangeRow(kv)), encodeRangeRows([kv]));
      const offset = random.below(plain.kvs.length + 1);
      const rows = [plain.kvs.slice(0, offset), plain.kvs.slice(offset)].map(encodeRangeRows);
      assert.deepEqual(join([encodeHeader(fields), ...rows, encodeRangeEnd(plain)]), bytes);
    }));

  it("encodes the messages of a RangeStream", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, pb.RangeResponseSchema, options);
      const { header, fields } = randomHeader(random);
      message.header = header;
      const plain = plainRangeResponse(message);
      const wrap = (rangeResponse: pb.RangeResponse) =>
        toBinary(pb.RangeStreamResponseSchema, create(pb.RangeStreamResponseSchema, { rangeResponse }));
      const rowsOnly = create(pb.RangeResponseSchema, { kvs: message.kvs });
      assert.deepEqual(encodeRangeStreamRows(encodeRangeRows(plain.kvs)), wrap(rowsOnly));
      assert.deepEqual(encodeRangeStreamEnd(fields, encodeRangeRows(plain.kvs), plain), wrap(message));
    }));

  it("encodes DeleteRangeResponse", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, pb.DeleteRangeResponseSchema, options);
      const { header, fields } = randomHeader(random);
      message.header = header;
      const bytes = toBinary(pb.DeleteRangeResponseSchema, message);
      assert.deepEqual(encodeDeleteRangeResponse(fields, plainDeleteRangeResponse(message)), bytes);
    }));

  it("encodes LeaseGrantResponse and LeaseKeepAliveResponse", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, pb.LeaseKeepAliveResponseSchema, options);
      const { header, fields } = randomHeader(random);
      message.header = header;
      const bytes = toBinary(pb.LeaseKeepAliveResponseSchema, message);
      const plain = { id: message.ID as LeaseId, ttlSeconds: Number(message.TTL) };
      assert.deepEqual(encodeLeaseResponse(fields, plain), bytes);
    }));

  it("encodes TxnResponse with the same nested headers as etcd", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, pb.TxnResponseSchema, options);
      const { header, fields } = randomHeader(random);
      message.header = header;
      normalizeHeaders(message);
      const bytes = toBinary(pb.TxnResponseSchema, message);
      const plain = plainTxnResponse(message);
      assert.deepEqual(encodeTxnResponse(fields, plain), bytes);
    }));
});

/**
 * Turns a random response into one that etcd could return: operation headers contain only a revision, and
 * nested transaction headers are empty.
 */
function normalizeHeaders(txn: pb.TxnResponse): void {
  txn.responses = txn.responses.filter((op) => op.response.case !== undefined);
  for (const { response } of txn.responses) {
    if (response.case === "responseTxn") {
      response.value.header = create(pb.ResponseHeaderSchema);
      normalizeHeaders(response.value);
    } else if (response.value !== undefined) {
      const revision = response.value.header?.revision ?? 3n;
      response.value.header = create(pb.ResponseHeaderSchema, { revision });
    }
  }
}

describe("large responses", () => {
  const fields = headerFields(create(pb.ResponseHeaderSchema, { clusterId: 1n, memberId: 2n, revision: 3n }));

  function manyRows(count: number, valueBytes: number): KeyValue[] {
    return Array.from({ length: count }, (_, i) => ({
      key: Uint8Array.of(i >> 8, i & 0xff),
      createRevision: i,
      modRevision: i + 1,
      version: 1,
      value: new Uint8Array(valueBytes).fill(i),
      lease: 0n as LeaseId,
    }));
  }

  /** Runs the encoder to completion and returns its chunks and the number of times it yielded. */
  function collectChunks(steps: Generator<undefined, ResponseChunk[], undefined>): {
    chunks: Uint8Array[];
    steps: number;
  } {
    for (let count = 0; ; count++) {
      const next = steps.next();
      if (next.done) return { chunks: next.value as Uint8Array[], steps: count };
    }
  }

  it("are encoded in bounded chunks that match the single-buffer encoding", () => {
    for (const kvs of [manyRows(5000, 100), manyRows(300, 10_000), manyRows(2000, 0)]) {
      const range = encodedRange({ kvs, more: true, count: 1e6 });
      const deleted = { deleted: kvs.length, prevKvs: kvs };
      const deletion = collectChunks(encodeDeleteRangeResponseChunks(fields, deleted));
      assert.ok(deletion.steps >= 1 && deletion.chunks.every((chunk) => chunk.length < 64 * 1024 + 10_100));
      assert.deepEqual(join(deletion.chunks), encodeDeleteRangeResponse(fields, deleted));

      const inner = {
        kind: "txn",
        txn: {
          succeeded: true,
          revision: 0,
          responses: [{ kind: "deleteRange", deleteRange: deleted, revision: 6 }],
        },
      } as const;
      const put = { kind: "put", put: { prevKv: kvs[0] }, revision: 7 } as const;
      const txn = {
        succeeded: true,
        revision: 7,
        responses: [{ kind: "range", range, revision: 6 }, put, inner],
      } as const;
      const encoded = collectChunks(encodeTxnResponseChunks(fields, txn));
      assert.ok(encoded.steps >= 2);
      assert.deepEqual(join(encoded.chunks), encodeTxnResponse(fields, txn));
    }
  });

  it("are not chunked and do not yield below the size threshold", () => {
    const kvs = manyRows(3, 10);
    const range = encodedRange({ kvs, more: false, count: 3 });
    const txn = {
      succeeded: false,
      revision: 7,
      responses: [{ kind: "range", range, revision: 7 }],
    } as const;
    assert.deepEqual(collectChunks(encodeTxnResponseChunks(fields, txn)), {
      chunks: [encodeTxnResponse(fields, txn)],
      steps: 0,
    });
  });
});

describe("watch responses", () => {
  it("encodes WatchResponse from pre-encoded events", () =>
    forSeeds(rounds, (random) => {
      const message = randomMessage(random, pb.WatchResponseSchema, { ...options, wide: true });
      message.compactRevision = BigInt(random.below(1e9));
      const { header, fields } = randomHeader(random);
      message.header = header;
      message.events = Array.from({ length: random.below(5) }, () => randomEvent(random));
      const response = {
        watchId: message.watchId,
        created: message.created,
        canceled: message.canceled,
        compactRevision: Number(message.compactRevision),
        cancelReason: message.cancelReason,
        fragment: message.fragment,
        events: encodeWatchEvents(message.events.map(plainEvent), true, 1 + random.below(40)).parts,
      };
      const bytes = encodeWatchResponse(fields, response);
      assert.deepEqual(bytes, toBinary(pb.WatchResponseSchema, message));
    }));

  function randomEvent(random: Prng): Event {
    const event = randomMessage(random, EventSchema, options);
    event.kv ??= create(KeyValueSchema, { key: randomBytes(random, 3) });
    return event;
  }

  function plainEvent(event: Event): WatchEvent {
    return {
      kind: event.type === 1 ? "delete" : "put",
      kv: plainKeyValue(event.kv!),
      prevKv: event.prevKv && plainKeyValue(event.prevKv),
    };
  }
});
