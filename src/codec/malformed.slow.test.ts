/** Mutation fuzzing: every decoder must promptly return a value or throw a DecodeError. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type DescMessage, toBinary } from "@bufbuild/protobuf";
import { decodeCompactionRequest } from "./compaction.ts";
import { decodeDeleteRangeRequest } from "./delete-range.ts";
import { InternalRaftRequestSchema } from "./gen/etcdserverpb/raft_internal_pb.ts";
import * as pb from "./gen/etcdserverpb/rpc_pb.ts";
import { KeyValueSchema } from "./gen/mvccpb/kv_pb.ts";
import * as raftpb from "./gen/raftpb/raft_pb.ts";
import { decodeKeyValue } from "./key-value.ts";
import { decodeLeaseCheckpointRequest, decodeLeaseGrantRequest, decodeLeaseId } from "./lease.ts";
import { DecodeError } from "./protowire-read.ts";
import { decodePutRequest } from "./put.ts";
import { decodeRaftRequest } from "./raft-internal.ts";
import { decodeConfState, decodeEntry, decodeHardState, decodeSnapshot } from "./raft-log.ts";
import { decodeMessage } from "./raft-message.ts";
import { decodeRangeRequest } from "./range.ts";
import { forSeeds, mutate, randomMessage } from "./testing/random-message.ts";
import { decodeTxnRequest } from "./txn-request.ts";
import { decodeWatchRequest } from "./watch.ts";

const decoders: [DescMessage, (bytes: Uint8Array) => unknown][] = [
  [pb.RangeRequestSchema, decodeRangeRequest],
  [pb.PutRequestSchema, decodePutRequest],
  [pb.DeleteRangeRequestSchema, decodeDeleteRangeRequest],
  [pb.TxnRequestSchema, decodeTxnRequest],
  [pb.CompactionRequestSchema, decodeCompactionRequest],
  [pb.WatchRequestSchema, decodeWatchRequest],
  [pb.LeaseGrantRequestSchema, decodeLeaseGrantRequest],
  [pb.LeaseRevokeRequestSchema, decodeLeaseId],
  [pb.LeaseCheckpointRequestSchema, decodeLeaseCheckpointRequest],
  [InternalRaftRequestSchema, decodeRaftRequest],
  [KeyValueSchema, decodeKeyValue],
  [raftpb.EntrySchema, decodeEntry],
  [raftpb.HardStateSchema, decodeHardState],
  [raftpb.ConfStateSchema, decodeConfState],
  [raftpb.SnapshotSchema, decodeSnapshot],
  [raftpb.MessageSchema, decodeMessage],
];

describe("malformed messages", () => {
  for (const [schema, decode] of decoders) {
    it(`of type ${schema.name} throw only DecodeError`, () => {
      let rejected = 0;
      forSeeds(1500, (random) => {
        const bytes = mutate(
          random,
          toBinary(schema, randomMessage(random, schema, { wide: true, depth: 3 })),
        );
        try {
          decode(bytes);
        } catch (error) {
          if (!(error instanceof DecodeError)) throw error;
          rejected++;
        }
      });
      assert.ok(rejected > 100, `only ${rejected} of 1500 were malformed`);
    });
  }
});
