/** The contract of `ReplicatedLog` (src/replication/log.ts). Every implementation must pass it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Entry } from "../../../src/codec/raftpb/entry.ts";
import { errors } from "../../../src/errors/table.ts";
import type { LeaseId, MemberId } from "../../../src/lib/ids.ts";
import { finish } from "../../../src/lib/steps.ts";
import { requestKinds } from "../../../src/requests/all-kinds.ts";
import type { TestServer } from "../../support/test-server.ts";
import { clusters } from "./clusters.ts";

const idOf = ({ server }: TestServer): MemberId => server.cluster.localId;

/** Resolves with the value of `key` at the instant when the read index is reached. */
const read = (member: TestServer, key: string) =>
  new Promise((resolve, reject) => member.server.log.readIndex(() => resolve(member.get(key)), reject));

const verifyLeader = ({ server }: TestServer, needsState: boolean) =>
  new Promise<void>((resolve, reject) => server.log.verifyLeader(resolve, reject, needsState));

/** Registers a put of the one-letter `key`, without proposing it. */
function pendingPut({ server }: TestServer, key: string): { entry: Entry; applied: Promise<void> } {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const bytes = Uint8Array.of(0x0a, 1, key.charCodeAt(0), 0x12, 1, "v".charCodeAt(0));
  const request = { kind: requestKinds.put, bytes, request: requestKinds.put.decode(bytes) };
  const entry = server.machine.proposals.entry(request, server.monotonicMs(), (error) =>
    error ? reject(error) : resolve(),
  );
  return { entry, applied: promise };
}

for (const [name, start] of Object.entries(clusters)) {
  describe(`ReplicatedLog on ${name}`, () => {
    it("has one leader, which all members report with the same term", async () => {
      const { members } = await start();
      const [leader] = members;
      assert.deepEqual(
        members.map(({ server: { log } }) => [log.isLeader, log.leader, log.term]),
        [true, false, false].map((isLeader) => [isLeader, idOf(leader), leader.server.log.term]),
      );
    });

    it("applies concurrent proposals exactly once and in the same order on all members", async () => {
      const { members, until } = await start();
      const puts = Array.from({ length: 300 }, (_, i) => members[i % 3]!.put(`k${i % 7}`, `v${i}`));
      await until(Promise.all(puts));
      await until(Promise.all(members.map((member) => read(member, "k0"))));
      const states = members.map(({ server: { store } }) => [
        store.revision,
        finish(store.hashByRevision(0)).hash,
      ]);
      assert.equal(states[0]![0], 301);
      assert.deepEqual(states, [states[0], states[0], states[0]]);
    });

    it("makes an acknowledged write visible to a read index on every member", async () => {
      const { members, until } = await start();
      for (const [at, writer] of members.entries()) {
        const key = String(at);
        const { entry, applied } = pendingPut(writer, key);
        writer.server.log.propose(entry);
        const values = applied.then(() => Promise.all(members.map((member) => read(member, key))));
        assert.deepEqual(await until(values), ["v", "v", "v"]);
      }
    });

    it("does not complete a read index before the member has applied the committed entries", async () => {
      const { members, until } = await start();
      const [leader, follower] = members;
      follower.server.machine.pause();
      await until(leader.put("k", "v"));
      const reading = read(follower, "k");
      const rejected = assert.rejects(reading, { message: errors.stopped.text });
      await leader.pass(1000);
      follower.server.log.stop();
      await until(rejected);
    });

    it("holds proposals back while the state machine admits none", async () => {
      const { members, until } = await start();
      const [leader, follower] = members;
      const { machine } = follower.server;
      const { admit } = machine;
      machine.admit = () => 0;
      const { entry, applied } = pendingPut(follower, "k");
      follower.server.log.propose(entry);
      await leader.pass(1000);
      assert.equal(await until(read(leader, "k")), undefined);
      machine.admit = admit;
      await until(applied);
    });

    it("does not append a proposal that completed while it was queued", async () => {
      const { members, until } = await start();
      const [leader, follower] = members;
      const { entry, applied } = pendingPut(follower, "k");
      const rejected = assert.rejects(applied);
      follower.server.log.propose(entry);
      follower.server.machine.proposals.failAll(errors.timeout());
      await until(rejected);
      await until(follower.put("later", "v"));
      assert.equal(await until(read(leader, "k")), undefined);
    });

    it("accepts a leader-only proposal on the leader and never forwards it", async () => {
      const { members, until } = await start();
      const [leader, follower] = members;
      assert.equal(follower.server.log.proposeAsLeader(pendingPut(follower, "f").entry), false);
      const { entry, applied } = pendingPut(leader, "l");
      assert.equal(leader.server.log.proposeAsLeader(entry), true);
      await until(applied);
      assert.deepEqual(await until(Promise.all([read(follower, "l"), read(follower, "f")])), [
        "v",
        undefined,
      ]);
    });

    it("transfers leadership, after which only the new leader is verified", async () => {
      const { members, until } = await start();
      const [old, next] = members;
      const { term } = old.server.log;
      await until(verifyLeader(old, false));
      await until(old.server.log.transferLeadership(idOf(next)));
      assert.ok(next.server.log.term > term);
      for (const needsState of [false, true]) {
        await until(verifyLeader(next, needsState));
        await assert.rejects(until(verifyLeader(old, needsState)), { message: errors.notLeader.text });
      }
    });

    it("rejects a transfer from a follower or to a non-member", async () => {
      const { members, until } = await start();
      const [leader, follower] = members;
      const transfer = (from: TestServer, to: MemberId) => until(from.server.log.transferLeadership(to));
      await assert.rejects(transfer(follower, idOf(follower)), { message: errors.notLeader.text });
      await assert.rejects(transfer(leader, 1n as MemberId), { message: errors.badLeaderTransferee.text });
    });

    it("keeps committed entries and elects another leader when the leader stops", async () => {
      const { members, until } = await start();
      const [old, second, third] = members;
      await until(old.put("before", "v"));
      old.server.log.stop();
      await assert.rejects(read(old, "before"), { message: errors.stopped.text });
      assert.equal(await until(read(second, "before")), "v");
      await until(third.put("after", "v"));
      assert.equal(await until(read(second, "after")), "v");
      assert.notEqual(second.server.log.leader, idOf(old));
      assert.equal(old.get("after"), undefined);
    });

    it("keeps a lease alive through a follower and across a leader change, then expires it everywhere", async () => {
      const { members, until } = await start();
      const [leader, follower, next] = members;
      await until(follower.grant(7n, 3));
      await until(follower.put("k", "v", 7n as LeaseId));
      for (let second = 0; second < 6; second++) {
        if (second === 2) await until(leader.server.moveLeader(idOf(next)));
        assert.equal(await until(follower.keepAlive(7n)), 3);
        await leader.pass(1000);
      }
      const values = () => until(Promise.all(members.map((member) => read(member, "k"))));
      assert.deepEqual(await values(), ["v", "v", "v"]);
      await leader.pass(4000);
      assert.deepEqual(await values(), [undefined, undefined, undefined]);
    });
  });
}
