/**
 * An entry in a shared log is replayed by every member for ever, so the leader must not append one that
 * cannot be applied.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ConfChange } from "../../../src/codec/conf-change.ts";
import { encodeConfChange } from "../../../src/codec/conf-change-wire.ts";
import { encodeRaftRequest } from "../../../src/codec/raft-internal.ts";
import { type Entry, EntryType } from "../../../src/codec/raftpb/entry.ts";
import { createMessage, MessageType } from "../../../src/codec/raftpb/message.ts";
import type { MemberId } from "../../../src/lib/ids.ts";
import { encodeUtf8 } from "../../../src/lib/utf8.ts";
import { linearize } from "../../../src/replication/log.ts";
import { emptyEntry } from "../../../src/replication/shared-log/record.ts";
import type { SharedLog } from "../../../src/replication/shared-log/shared-log.ts";
import { ConfChangeType } from "../../../src/state/membership/cluster.ts";
import { requestKinds } from "../../../src/state/requests/all-kinds.ts";
import { clusterVersionSet } from "../../../src/state/requests/cluster/version-set.ts";
import { revisionJump } from "../../../src/state/requests/kv/revision-jump.ts";
import { proposalOf } from "../../../src/state/requests/message-kind.ts";
import type { ProposedRequest } from "../../../src/state/requests/request-kind.ts";
import { sharedLog } from "./clusters.ts";

const { put, txn, range } = requestKinds;

const entryOf = (data: Uint8Array, type: EntryType = EntryType.normal): Entry => ({
  ...emptyEntry(),
  type,
  data,
});

const request = ({ kind, bytes }: Pick<ProposedRequest, "kind" | "bytes">): Entry =>
  entryOf(encodeRaftRequest({ id: 0n, username: "", authRevision: 0 }, kind.field, bytes));

const change = (type: ConfChange["type"], context: Uint8Array): Entry =>
  entryOf(encodeConfChange({ id: 1n, type, nodeId: 7n as MemberId, context }), EntryType.confChange);

const valid = request({ kind: put, bytes: encodeUtf8("\n\x01k\x12\x01v") });

const invalid: Readonly<Record<string, Entry>> = {
  "an empty entry": emptyEntry(),
  "a truncated entry": entryOf(valid.data.subarray(0, -1)),
  "a truncated put": request({ kind: put, bytes: encodeUtf8("\n\x05k") }),
  "a put without a key": request({ kind: put, bytes: encodeUtf8("\x12\x01v") }),
  "a range with an unknown sort target": request({ kind: range, bytes: encodeUtf8("\n\x01k\x30\x09") }),
  "a transaction with an empty operation": request({ kind: txn, bytes: encodeUtf8("\x12\x00") }),
  "a malformed cluster version": request(proposalOf(clusterVersionSet, { ver: "three" })),
  "a future cluster version": request(proposalOf(clusterVersionSet, { ver: "99.0.0" })),
  "an inexact revision": request(proposalOf(revisionJump, { revision: 2n ** 60n })),
  "a joint configuration change": entryOf(Uint8Array.of(), EntryType.confChangeV2),
  "a learner": change(ConfChangeType.addLearnerNode, encodeUtf8('{"peerURLs":["http://d:2380"]}')),
  "a member that is not JSON": change(ConfChangeType.addNode, encodeUtf8("{")),
  "a member without peer URLs": change(ConfChangeType.addNode, encodeUtf8("{}")),
  "a member with an invalid peer URL": change(ConfChangeType.addNode, encodeUtf8('{"peerURLs":["d"]}')),
  "a removal that is not UTF-8": change(ConfChangeType.removeNode, Uint8Array.of(0xff)),
};

describe("the leader of a shared log", () => {
  it("appends only the valid entries of a forwarded proposal", { timeout: 60_000 }, async () => {
    const { members, until } = await sharedLog();
    const [leader, follower] = members;
    const log = leader.server.log as SharedLog;
    await leader.pass(500);
    const parties = { from: follower.server.cluster.localId, to: leader.server.cluster.localId };
    for (const [name, entry] of Object.entries(invalid)) {
      const before = log.commitIndex;
      const entries = [entry, { ...valid }];
      log.receive(createMessage({ type: MessageType.prop, ...parties, term: log.term, entries }));
      await until(linearize(log));
      assert.equal(log.commitIndex, before + 1, name);
    }
    await until(linearize(follower.server.log));
    assert.equal(follower.get("k"), "v");
  });
});
