/** The contract of `ReplicatedLog` (src/replication/log.ts). Every implementation must pass it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeEntries } from "../../../src/codec/entry-record.ts";
import { errors } from "../../../src/codec/errors/table.ts";
import type { Entry, LogPosition } from "../../../src/codec/raftpb/entry.ts";
import type { LeaseId, MemberId, RaftIndex } from "../../../src/lib/ids.ts";
import { finish } from "../../../src/lib/steps.ts";
import type { LogReader } from "../../../src/replication/log.ts";
import { requestKinds } from "../../../src/state/requests/all-kinds.ts";
import type { TestServer } from "../../framework/test-server.ts";
import { clusters, raftLog, retainedBytesMax, sharedLog, type TestCluster } from "./clusters.ts";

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
  const entry = server.machine.proposals.entry(request, server.clock.monotonicMs(), (error) =>
    error ? reject(error) : resolve(),
  );
  return { entry, applied: promise };
}

function lastApplied({ server }: TestServer): LogPosition {
  const { appliedIndex: index, appliedTerm: term } = server.store.position;
  return { index, term };
}

/**
 * Reads from `reader` once and returns the entries. Asserts that the index ranges reported by each batch and
 * by the reader match them.
 */
async function readEntries(reader: LogReader, to: LogPosition, bytesMax?: number): Promise<Entry[]> {
  const entries: Entry[] = [];
  const first = reader.index + 1;
  await reader.read(
    to,
    ({ records, firstIndex, lastIndex }) => {
      const run = decodeEntries(records.slice());
      assert.deepEqual([run[0]!.index, run.at(-1)!.index], [firstIndex, lastIndex]);
      entries.push(...run);
    },
    bytesMax,
  );
  assert.deepEqual(
    entries.map(({ index }) => index),
    Array.from({ length: reader.index + 1 - first }, (_, i) => first + i),
  );
  return entries;
}

/** The values that `putValues` wrote in `entries`. */
const valuesIn = (entries: readonly Entry[]): string[] =>
  entries.flatMap(({ data }) => /<(\w+)>/.exec(Buffer.from(data).toString("latin1"))?.[1] ?? []);

/** Puts each value in turn through the first member, and waits until all members have applied them. */
async function putValues(
  { members, until }: TestCluster,
  values: readonly string[],
  bytes = 0,
): Promise<void> {
  for (const value of values) await until(members[0].put("k", `<${value}>`.padEnd(bytes)));
  await until(Promise.all(members.map((member) => read(member, "k"))));
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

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
      // A read from a shared log needs no leader, so the election may still be to come.
      await second.pass(2500);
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
        if (second === 2) await until(leader.server.maintenance.moveLeader(idOf(next)));
        assert.equal(await until(follower.keepAlive(7n)), 3);
        await leader.pass(1000);
      }
      const values = () => until(Promise.all(members.map((member) => read(member, "k"))));
      assert.deepEqual(await values(), ["v", "v", "v"]);
      await leader.pass(4000);
      assert.deepEqual(await values(), [undefined, undefined, undefined]);
    });
  });

  describe(`committed entries on ${name}`, () => {
    it("are the same on all members, from the first entry and across a leader change", async () => {
      const cluster = await start();
      const { members, until } = cluster;
      await putValues(cluster, ["a"]);
      await until(members[0].server.log.transferLeadership(idOf(members[1])));
      await putValues(cluster, ["b"]);
      const to = lastApplied(members[0]);
      const logs: Entry[][] = [];
      for (const { server } of members) {
        logs.push(await until(readEntries(await server.log.readCommitted(0 as RaftIndex), to)));
      }
      const entries = logs[0]!;
      assert.deepEqual(valuesIn(entries), ["a", "b"]);
      assert.deepEqual([entries.length, entries.at(-1)!.term], [to.index, to.term]);
      assert.deepEqual(logs, [entries, entries, entries]);
    });

    it("are read up to the requested position, or in steps of a size limit", async () => {
      const cluster = await start();
      const { members, until } = cluster;
      const [, follower] = members;
      const reader = await follower.server.log.readCommitted(lastApplied(follower).index);
      await putValues(cluster, ["a", "b"]);
      const middle = lastApplied(follower);
      await putValues(cluster, numbers(10), 1000);
      const end = lastApplied(follower);
      assert.deepEqual(valuesIn(await until(readEntries(reader, middle))), ["a", "b"]);
      assert.deepEqual(await until(readEntries(reader, middle)), []);
      const step = await until(readEntries(reader, end, 2500));
      assert.ok(step.length > 0 && reader.index < end.index, `read ${step.length} entries`);
      assert.deepEqual(valuesIn([...step, ...(await until(readEntries(reader, end)))]), numbers(10));
    });

    it("reach a tail reader exactly once, despite other readers and after it releases its memory", async () => {
      const cluster = await start();
      const { members, until } = cluster;
      const [leader] = members;
      const { log } = leader.server;
      const tail = await log.readCommitted(lastApplied(leader).index, { onBacklog() {} });
      for (const value of numbers(4)) {
        await putValues(cluster, [value]);
        if (value === "1") await until(readEntries(await log.readCommitted(tail.index), lastApplied(leader)));
        if (value === "2") tail.releaseMemory();
        assert.deepEqual(valuesIn(await until(readEntries(tail, lastApplied(leader)))), [value]);
      }
    });
  });
}

describe("old entries on Raft", () => {
  it("are retained from the start, and afterwards from the index passed to retain", async () => {
    const cluster = await raftLog();
    const { members, until } = cluster;
    const [leader] = members;
    const { log } = leader.server;
    const valuesAfter = async (after: RaftIndex) =>
      valuesIn(await until(readEntries(await log.readCommitted(after), lastApplied(leader))));
    const bytes = retainedBytesMax / 30;
    await putValues(cluster, numbers(20), bytes);
    assert.deepEqual(await valuesAfter(0 as RaftIndex), numbers(20));
    const fullBytes = log.sizeBytes;
    const { index } = lastApplied(leader);
    log.retain(index);
    await putValues(cluster, numbers(10), bytes);
    assert.deepEqual(await valuesAfter(index), numbers(10));
    assert.ok(log.sizeBytes <= fullBytes, `the log grew from ${fullBytes} to ${log.sizeBytes} bytes`);
  });

  it("are retained only up to the size limit, and are never skipped silently", async () => {
    const cluster = await raftLog();
    const { members, until } = cluster;
    const [leader] = members;
    const { log } = leader.server;
    const reader = await log.readCommitted(lastApplied(leader).index);
    await putValues(cluster, numbers(30), retainedBytesMax / 10);
    assert.ok(log.sizeBytes < 1.5 * retainedBytesMax, `${log.sizeBytes} bytes`);
    const entries = await until(readEntries(reader, lastApplied(leader))).catch((error: Error) => error);
    if (entries instanceof Error) assert.match(entries.message, /no longer available/);
    else assert.deepEqual(valuesIn(entries), numbers(30));
  });
});

// No member can hold back the trimming of a log that belongs to all of them, so `retain` has no effect.
describe("old entries on a shared log", () => {
  it("are readable back to the second-newest snapshot, and are never skipped silently", async () => {
    const cluster = await sharedLog();
    const { members, until } = cluster;
    const [leader, follower] = members;
    const { log } = follower.server;
    const start = lastApplied(follower).index;
    const early = await log.readCommitted(start);
    const valuesAfter = async (after: RaftIndex) =>
      valuesIn(await until(readEntries(await log.readCommitted(after), lastApplied(follower))));
    /** Writes more than the size of the previous snapshot, and waits for the next one. */
    const fillAndSnapshot = async (values: readonly string[]) => {
      await putValues(cluster, values, 50_000);
      await leader.pass(500);
      return lastApplied(follower).index;
    };
    const first = await fillAndSnapshot(["a"]);
    assert.deepEqual(await valuesAfter(start), ["a"]);
    await fillAndSnapshot(["b", "c", "d"]);
    assert.deepEqual(await valuesAfter(first), ["b", "c", "d"]);
    await assert.rejects(valuesAfter(start), /trimmed past entry/);
    await assert.rejects(until(readEntries(early, lastApplied(follower))), /trimmed past entry/);
  });
});
