import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { type ConfState, emptyConfState } from "../../codec/raftpb/entry.ts";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { decodeUtf8, encodeUtf8 } from "../../lib/utf8.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import { Cluster, ConfChangeType, type MemberChange } from "./cluster.ts";
import { formatId, type Member, memberToJson } from "./member.ts";
import { rowMismatches } from "./raft-members.ts";

const localId = 1n as MemberId;

const row = (id: bigint, isLearner = false): Member => ({
  id: id as MemberId,
  peerUrls: [`http://m${id}:2380`],
  isLearner,
  name: `m${id}`,
  clientUrls: [],
});

const raft = (voters: bigint[], learners: bigint[] = []): ConfState => ({
  ...emptyConfState,
  voters: voters as MemberId[],
  learners: learners as MemberId[],
});

function load(rows: readonly Member[], state: ConfState | undefined, removed: bigint[] = []): Cluster {
  const cluster = new Cluster(7n as ClusterId, localId, 1);
  cluster.load(
    new Map(rows.map((member) => [formatId(member.id), encodeUtf8(memberToJson(member))])),
    new Map(removed.map((id) => [formatId(id), encodeUtf8("removed")])),
    new Map(),
    state,
  );
  return cluster;
}

const listOf = (cluster: Cluster) => cluster.members().map(({ id, isLearner }) => [Number(id), isLearner]);
const mismatchesOf = (cluster: Cluster) =>
  cluster.rowMismatches.map(({ id, mismatch }) => [Number(id), mismatch]);
const textOf = (changes: readonly MetaChange[]) =>
  Object.fromEntries(
    changes.map(({ bucket, key, value }) => [`${bucket} ${key}`, value && decodeUtf8(value)]),
  );

const remove = (id: bigint): MemberChange => ({
  type: ConfChangeType.removeNode,
  nodeId: id as MemberId,
  context: "",
});
const add = (member: Member): MemberChange => ({
  type: member.isLearner ? ConfChangeType.addLearnerNode : ConfChangeType.addNode,
  nodeId: member.id,
  context: memberToJson(member),
});

describe("members whose rows disagree with Raft", () => {
  it("take their role from Raft, and their rows are corrected with the next change", () => {
    const cluster = load([row(1n, true), row(2n), row(3n)], raft([1n, 3n], [2n]));
    assert.deepEqual(listOf(cluster), [
      [1, false],
      [2, true],
      [3, false],
    ]);
    assert.equal(cluster.isLearner, false);
    assert.deepEqual(mismatchesOf(cluster), [
      [1, rowMismatches.notPromoted],
      [2, rowMismatches.notLearner],
    ]);
    assert.deepEqual(textOf(cluster.applyAttributes(3n as MemberId, "three", [])), {
      "members 1": '{"id":1,"peerURLs":["http://m1:2380"],"name":"m1"}',
      "members 2": '{"id":2,"peerURLs":["http://m2:2380"],"isLearner":true,"name":"m2"}',
      "members 3": '{"id":3,"peerURLs":["http://m3:2380"],"name":"three"}',
    });
    assert.deepEqual(Object.keys(textOf(cluster.applyAttributes(3n as MemberId, "three", []))), [
      "members 3",
    ]);
  });

  it("count with their Raft role when a change is validated", () => {
    // Two members were promoted, so a new learner is the only learner, and member 1 is not the last voter.
    const cluster = load([row(1n), row(2n, true), row(3n, true)], raft([1n, 2n, 3n]));
    cluster.validate(add(row(4n, true)));
    cluster.validate(remove(1n));
  });

  it("are not listed if Raft does not know them, and can be removed permanently", () => {
    const cluster = load([row(1n), row(2n)], raft([1n]));
    assert.deepEqual(listOf(cluster), [[1, false]]);
    assert.deepEqual(mismatchesOf(cluster), [[2, rowMismatches.absent]]);
    cluster.validate(add({ ...row(5n), peerUrls: ["http://m2:2380"] }));
    // The row is kept until the member is removed.
    assert.deepEqual(Object.keys(textOf(cluster.applyAttributes(localId, "one", []))), ["members 1"]);
    cluster.validate(remove(2n));
    assert.deepEqual(textOf(cluster.apply(remove(2n))), {
      "members 2": undefined,
      "members_removed 2": "removed",
    });
    assert.throws(() => cluster.validate(remove(2n)), { message: errors.memberNotFound.text });
  });

  it("lose a row that survived their removal", () => {
    const cluster = load([row(1n), row(2n)], raft([1n]), [2n]);
    assert.deepEqual(Object.keys(textOf(cluster.applyAttributes(localId, "one", []))), [
      "members 1",
      "members 2",
    ]);
    assert.deepEqual(listOf(cluster), [[1, false]]);
  });

  it("can be removed without a row, or added if their entry is not applied yet", () => {
    const state = raft([1n, 2n]);
    const cluster = load([row(1n)], state);
    assert.deepEqual(mismatchesOf(cluster), [[2, rowMismatches.missing]]);
    cluster.validate(remove(2n));
    cluster.validate(add(row(2n)));
    cluster.apply(add(row(2n)));
    assert.deepEqual(listOf(cluster), [
      [1, false],
      [2, false],
    ]);
  });

  it("can be removed again if they reappear in Raft", () => {
    const cluster = load([row(1n), row(2n)], raft([1n, 2n]), [2n, 3n]);
    assert.equal(cluster.isRemoved(2n as MemberId), false);
    assert.equal(cluster.isRemoved(3n as MemberId), true);
    cluster.validate(remove(2n));
  });

  it("take their role from their rows if Raft's configuration is unknown", () => {
    for (const state of [undefined, emptyConfState]) {
      const cluster = load([row(1n), row(2n, true)], state);
      assert.deepEqual(listOf(cluster), [
        [1, false],
        [2, true],
      ]);
      assert.deepEqual(mismatchesOf(cluster), []);
    }
  });
});
