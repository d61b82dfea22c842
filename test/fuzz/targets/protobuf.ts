/**
 * The hand-written protobuf decoders. The first byte of an input selects one; it must decode the rest as the
 * generated code does.
 */
import assert from "node:assert/strict";
import { type DescMessage, fromBinary, type MessageShape, toBinary } from "@bufbuild/protobuf";
import { decodeCompactionRequest } from "../../../src/codec/compaction.ts";
import { decodeDeleteRangeRequest } from "../../../src/codec/delete-range.ts";
import { InternalRaftRequestSchema } from "../../../src/codec/gen/etcdserverpb/raft_internal_pb.ts";
import * as pb from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { KeyValueSchema } from "../../../src/codec/gen/mvccpb/kv_pb.ts";
import * as raftpb from "../../../src/codec/gen/raftpb/raft_pb.ts";
import { decodeKeyValue, encodeKeyValue } from "../../../src/codec/key-value.ts";
import {
  decodeLeaseCheckpointRequest,
  decodeLeaseGrantRequest,
  decodeLeaseId,
  encodeLeaseGrantRequest,
  encodeLeaseId,
} from "../../../src/codec/lease.ts";
import { DecodeError } from "../../../src/codec/protowire-read.ts";
import { decodePutRequest } from "../../../src/codec/put.ts";
import { decodeRaftRequest } from "../../../src/codec/raft-internal.ts";
import {
  decodeConfState,
  decodeEntry,
  decodeHardState,
  decodeSnapshot,
  encodeConfState,
  encodeEntry,
  encodeHardState,
  encodeSnapshot,
} from "../../../src/codec/raft-log.ts";
import { decodeMessage, encodeMessage } from "../../../src/codec/raft-message.ts";
import { decodeRangeRequest } from "../../../src/codec/range.ts";
import {
  plainDeleteRange,
  plainKeyValue,
  plainPut,
  plainRange,
  plainTxn,
} from "../../../src/codec/testing/plain.ts";
import { randomMessage } from "../../../src/codec/testing/random-message.ts";
import { decodeTxnRequest } from "../../../src/codec/txn-request.ts";
import { decodeWatchRequest } from "../../../src/codec/watch.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import type { Random } from "../../framework/random.ts";
import { catchExpected, type Target } from "../target.ts";
import { decodesLikeGo } from "../wire-types.ts";

interface Codec {
  readonly schema: DescMessage;
  readonly decode: (bytes: Uint8Array) => unknown;
  /** Converts the generated code's result to the shape that `decode` returns. */
  readonly plain?: (message: never) => unknown;
  readonly encode?: (value: never) => Uint8Array;
}

function codec<Desc extends DescMessage, T>(
  schema: Desc,
  decode: (bytes: Uint8Array) => T,
  more: { plain?: (message: MessageShape<Desc>) => unknown; encode?: (value: T) => Uint8Array } = {},
): Codec {
  return { schema, decode, ...more } as Codec;
}

const codecs: readonly Codec[] = [
  codec(pb.RangeRequestSchema, decodeRangeRequest, { plain: plainRange }),
  codec(pb.PutRequestSchema, decodePutRequest, { plain: plainPut }),
  codec(pb.DeleteRangeRequestSchema, decodeDeleteRangeRequest, { plain: plainDeleteRange }),
  codec(pb.TxnRequestSchema, decodeTxnRequest, { plain: plainTxn }),
  codec(pb.CompactionRequestSchema, decodeCompactionRequest),
  codec(pb.WatchRequestSchema, decodeWatchRequest),
  codec(pb.LeaseGrantRequestSchema, decodeLeaseGrantRequest, { encode: encodeLeaseGrantRequest }),
  codec(pb.LeaseRevokeRequestSchema, decodeLeaseId, { encode: encodeLeaseId }),
  codec(pb.LeaseCheckpointRequestSchema, decodeLeaseCheckpointRequest),
  codec(InternalRaftRequestSchema, decodeRaftRequest),
  codec(KeyValueSchema, decodeKeyValue, { plain: plainKeyValue, encode: encodeKeyValue }),
  codec(raftpb.EntrySchema, decodeEntry, { encode: encodeEntry }),
  codec(raftpb.HardStateSchema, decodeHardState, { encode: encodeHardState }),
  codec(raftpb.ConfStateSchema, decodeConfState, { encode: encodeConfState }),
  codec(raftpb.SnapshotSchema, decodeSnapshot, { encode: encodeSnapshot }),
  codec(raftpb.MessageSchema, decodeMessage, { encode: encodeMessage }),
];

/**
 * The largest int64 rounds to a double outside the int64 range, so it cannot round-trip. The server never
 * re-encodes such a value: it rejects TTLs that large and assigns revisions itself.
 */
const isTooLarge = (value: unknown): boolean =>
  typeof value === "object" && value !== null && Object.values(value).includes(2 ** 63);

export function open(random: Random): Target {
  const seeds = codecs.flatMap(({ schema }, at) =>
    Array.from({ length: 3 }, () => {
      const message = randomMessage(new Prng(random.next()), schema, { wide: false, depth: 3 });
      return Uint8Array.of(at, ...toBinary(schema, message));
    }),
  );
  return { seeds, run: check };
}

function check(input: Uint8Array): void {
  const { schema, decode, plain, encode } = codecs[(input[0] ?? 0) % codecs.length]!;
  // Avoid Buffer: empty fields would be a mix of Buffer and Uint8Array.
  const bytes = new Uint8Array(input.subarray(1));
  const value = catchExpected([DecodeError], () => decode(bytes));
  if (value === undefined) return;
  if (encode && !isTooLarge(value)) {
    assert.deepEqual(decode(encode(value as never)), value, "value changed in an encoding round trip");
  }
  if (!plain || !decodesLikeGo(schema, bytes)) return;
  const generated = fromBinary(schema, bytes);
  assert.deepEqual(
    value,
    plain(generated as never),
    `${schema.name} differs from the generated decoder's result`,
  );
}
