import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { newWal, startTestServer } from "../../../test/support/test-server.ts";
import { errors } from "../../errors/table.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Wal } from "../../wal/wal.ts";
import { WalStallMonitor } from "./wal-stall-monitor.ts";

function setUp() {
  const node = { role: "leader" as "leader" | "follower", lastIndex: 1, stableIndex: 1, commitIndex: 1 };
  const transfers: number[] = [];
  const log = new WalStallMonitor({
    node: node as { role: "leader" } & Record<"lastIndex" | "stableIndex" | "commitIndex", RaftIndex>,
    electionTimeoutMs: 1000,
    transferLeadership: (stalledMs) => transfers.push(stalledMs),
  });
  const until = (endMs: number, fromMs: number) => {
    for (let nowMs = fromMs; nowMs <= endMs; nowMs += 100) log.tick(nowMs);
  };
  return { node, log, transfers, until };
}

describe("a stalled WAL on the leader", () => {
  it("triggers a transfer once the peers have been ahead for an election timeout, and retries later", () => {
    const { node, transfers, until } = setUp();
    until(0, 0);
    node.lastIndex = 5;
    until(300, 100);
    node.commitIndex = 5;
    until(1_100, 400);
    assert.deepEqual(transfers, []);
    until(6_200, 1_200);
    assert.deepEqual(transfers, [1300]);
    until(6_300, 6_300);
    assert.deepEqual(transfers, [1300, 6300]);
  });

  it("triggers no transfer while writes progress, while no peer is ahead, or on a follower", () => {
    const { node, transfers, until } = setUp();
    // The WAL is slow and the peers are ahead, but writes complete.
    for (let nowMs = 0; nowMs < 10_000; nowMs += 900) {
      node.lastIndex += 2;
      node.commitIndex = node.lastIndex;
      node.stableIndex = node.lastIndex - 1;
      until(nowMs + 800, nowMs);
    }
    node.commitIndex = node.stableIndex;
    until(20_000, 10_800);
    node.role = "follower";
    node.commitIndex = node.lastIndex;
    until(30_000, 20_100);
    assert.deepEqual(transfers, []);
  });

  it("tolerates a consistently slow disk, but not a much slower write", () => {
    const { node, transfers, until } = setUp();
    let nowMs = 0;
    // Each write takes longer than an election timeout, starting as a follower.
    node.role = "follower";
    const write = (tookMs: number) => {
      node.lastIndex++;
      node.commitIndex = node.lastIndex;
      until(nowMs + tookMs - 100, nowMs);
      node.stableIndex = node.lastIndex;
      nowMs += tookMs;
    };
    write(1_500);
    node.role = "leader";
    for (let i = 0; i < 20; i++) {
      write(1_200 + (i % 4) * 100);
      // An idle period must not lower the expected write duration.
      until(nowMs + 10_000, nowMs);
      nowMs += 10_000;
    }
    assert.deepEqual(transfers, []);
    write(5_000);
    assert.equal(transfers.length, 1);
  });

  it("is not reported while there is nothing to write", () => {
    const { node, log, until } = setUp();
    until(20_000, 0);
    assert.equal(log.stalledMs(20_000), 0);
    node.lastIndex++;
    until(29_000, 20_100);
    assert.equal(log.stalledMs(29_000), 9_000);
    node.stableIndex++;
    assert.equal(log.stalledMs(29_050), 0);
  });

  it("makes a single voter unhealthy after the request timeout, until the write completes", async () => {
    let held: (() => void)[] | undefined;
    const wal: Wal = {
      sizeBytes: 0,
      save: (_batch, done) => {
        if (held) held.push(() => done());
        else queueMicrotask(() => done());
      },
      release: () => {},
      close: async () => {},
    };
    const test = await startTestServer({ openWal: newWal(wal) });
    await test.pass(200);
    assert.equal(test.server.isWalStalled, false);
    held = [];
    const put = assert.rejects(test.put("a", "1"), { message: errors.timeout.text });
    await test.pass(6_500);
    assert.equal(test.server.isWalStalled, false);
    await test.pass(1_000);
    await put;
    assert.equal(test.server.isWalStalled, true);
    const writes = held;
    held = undefined;
    for (const write of writes) write();
    await test.run();
    assert.equal(test.server.isWalStalled, false);
    assert.equal(test.get("a"), "1");
    assert.deepEqual(test.fatal, []);
  });
});
