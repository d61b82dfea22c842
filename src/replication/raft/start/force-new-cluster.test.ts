import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeConfChange, encodeConfChange } from "../../../codec/conf-change-wire.ts";
import { encodeLeaseCheckpointRequest } from "../../../codec/lease.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../../../codec/raft-internal.ts";
import { type Entry, EntryType, emptyConfState } from "../../../codec/raftpb/entry.ts";
import { type LeaseId, type MemberId, noMember, type RaftIndex, type Term } from "../../../lib/ids.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { ConfChangeType } from "../../../state/membership/cluster.ts";
import { memberToJson } from "../../../state/membership/member.ts";
import { leaseCheckpoint } from "../../../state/requests/lease/lease-checkpoint.ts";
import { forceNewCluster } from "./force-new-cluster.ts";

const localId = 1n as MemberId;
const term = 7 as Term;

const normal = (index: number): Entry => ({
  type: EntryType.normal,
  term,
  index: index as RaftIndex,
  data: Uint8Array.of(0x08, index),
});

function change(index: number, type: 0 | 1 | 3, nodeId: bigint, isPromote = false): Entry {
  const member = { id: nodeId as MemberId, peerUrls: [], isLearner: type === 3, name: "", clientUrls: [] };
  const context = type === 1 ? new Uint8Array(0) : encodeUtf8(memberToJson(member, isPromote));
  const data = encodeConfChange({ id: 0n, type, nodeId: nodeId as MemberId, context });
  return { type: EntryType.confChange, term, index: index as RaftIndex, data };
}

const changesOf = (entries: readonly Entry[]) =>
  entries.map(({ index, data }) => {
    const { type, nodeId } = decodeConfChange(data);
    return [index, type, nodeId];
  });

function force(given: {
  voters?: bigint[];
  learners?: bigint[];
  applied?: number;
  commit?: number;
  entries?: Entry[];
  agedLeases?: LeaseId[];
}) {
  const {
    voters = [1n, 2n, 3n],
    learners = [],
    applied = 10,
    commit = 12,
    entries = [],
    agedLeases = [],
  } = given;
  return forceNewCluster({
    localId,
    applied: applied as RaftIndex,
    confState: {
      ...emptyConfState,
      voters: voters as MemberId[],
      learners: learners as MemberId[],
    },
    hardState: { term, vote: noMember, commit: commit as RaftIndex },
    entries,
    agedLeases,
  });
}

describe("forceNewCluster", () => {
  it("keeps all log entries and removes the other members", () => {
    const { entries, added, hardState } = force({ entries: [11, 12, 13, 14].map(normal) });
    assert.deepEqual(
      entries.map(({ index }) => index),
      [11, 12, 13, 14, 15, 16],
    );
    assert.deepEqual(changesOf(added), [
      [15, ConfChangeType.removeNode, 2n],
      [16, ConfChangeType.removeNode, 3n],
    ]);
    assert.deepEqual(hardState, { term, vote: noMember, commit: 16 });
  });

  it("treats applied entries as committed, regardless of the stored commit index", () => {
    const { added, hardState } = force({ applied: 20, commit: 12 });
    assert.deepEqual(
      added.map(({ index }) => index),
      [21, 22],
    );
    assert.equal(hardState.commit, 22);
  });

  it("uses the membership after the last entry", () => {
    const entries = [change(11, 0, 4n), change(12, 1, 2n)];
    assert.deepEqual(changesOf(force({ entries }).added), [
      [13, ConfChangeType.removeNode, 3n],
      [14, ConfChangeType.removeNode, 4n],
    ]);
  });

  it("makes a learner or a removed member a voter before removing the others", () => {
    const learner = force({ voters: [2n], learners: [1n] }).added;
    assert.deepEqual(changesOf(learner), [
      [13, ConfChangeType.addNode, 1n],
      [14, ConfChangeType.removeNode, 2n],
    ]);
    assert.match(new TextDecoder().decode(decodeConfChange(learner[0]!.data).context), /"isPromote":true/);
    const removed = force({ voters: [2n] }).added;
    assert.deepEqual(changesOf(removed)[0], [13, ConfChangeType.addNode, 1n]);
    assert.match(new TextDecoder().decode(decodeConfChange(removed[0]!.data).context), /localhost:2380/);
  });

  it("resets lease TTLs, including those checkpointed only in unapplied entries", () => {
    const header = { id: 0n, username: "", authRevision: 0 };
    const aged = encodeLeaseCheckpointRequest([{ id: 7n as LeaseId, remainingTtlSeconds: 5 }]);
    const data = encodeRaftRequest(header, leaseCheckpoint.field, aged);
    const agedLeases = Array.from({ length: 1500 }, (_, i) => BigInt(i + 1) as LeaseId);
    const { added } = force({
      voters: [1n],
      entries: [{ ...normal(11), data }],
      agedLeases: [9999n as LeaseId],
    });
    assert.deepEqual(added.map(renewedBy), [[9999n, 7n]]);
    const many = force({ voters: [1n], entries: [{ ...normal(11), data }], agedLeases }).added;
    assert.deepEqual(many.flatMap(renewedBy), agedLeases);
    assert.equal(many.length, 2);
  });

  function renewedBy({ data }: Entry): LeaseId[] {
    const { body } = decodeRaftRequest(data);
    assert.ok(body.kind === "request" && body.field === leaseCheckpoint.field);
    const checkpoints = leaseCheckpoint.decode(body.bytes);
    assert.ok(checkpoints.every(({ remainingTtlSeconds }) => remainingTtlSeconds === 0));
    return checkpoints.map(({ id }) => id);
  }

  it("adds no entries to a single-member cluster", () => {
    assert.deepEqual(force({ voters: [1n] }).added, []);
  });
});
