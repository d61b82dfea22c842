import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { newWal, startTestServer } from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { Prng } from "../../lib/testing/prng.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { WalStallMonitor } from "./wal-stall-monitor.ts";

function setUp() {
  const node = { role: "leader" as "leader" | "follower", lastIndex: 1, stableIndex: 1, followersIndex: 1 };
  const transfers: number[] = [];
  let tickedMs = 0;
  const log = new WalStallMonitor({
    node: node as { role: "leader" } & Record<"lastIndex" | "stableIndex" | "followersIndex", RaftIndex>,
    tickMs: 100,
    transferLeadership: () => transfers.push(tickedMs),
  });
  const until = (endMs: number, fromMs: number) => {
    for (tickedMs = fromMs; tickedMs <= endMs; tickedMs += 100) log.tick(tickedMs);
  };
  return { node, log, transfers, until };
}

/** The duration of a write that starts at `nowMs`. */
type Disk = (nowMs: number) => number;

/**
 * Appends ten entries a second. Each disk writes all waiting entries together. Returns the times of the
 * transfers.
 */
function transfersWith(leader: Disk, followers: Disk, durationMs: number): number[] {
  const { node, transfers, until } = setUp();
  const disks = [leader, followers, followers].map((disk) => ({ disk, stable: 1, writing: 1, doneMs: 0 }));
  for (let nowMs = 0; nowMs < durationMs; nowMs += 100) {
    node.lastIndex++;
    for (const member of disks.filter(({ doneMs }) => doneMs <= nowMs)) {
      member.stable = member.writing;
      member.writing = node.lastIndex;
      member.doneMs = nowMs + member.disk(nowMs);
    }
    node.stableIndex = disks[0]!.stable;
    node.followersIndex = Math.min(disks[1]!.stable, disks[2]!.stable);
    until(nowMs, nowMs);
  }
  return transfers;
}

describe("a stalled WAL on the leader", () => {
  const fast: Disk = () => 1;

  it("triggers a transfer within two seconds, and retries later", () => {
    const [first, second] = transfersWith((nowMs) => (nowMs < 10_000 ? 1 : 60_000), fast, 20_000);
    assert.ok(first! > 11_000 && first! < 12_000, `${first} ms`);
    assert.equal(second, first! + 5_000);
  });

  it("triggers a transfer if it slows down gradually, or was always slow", () => {
    // One second per write after 100 seconds.
    assert.notDeepEqual(
      transfersWith((nowMs) => nowMs / 100, fast, 100_000),
      [],
    );
    assert.notDeepEqual(
      transfersWith(
        () => 4_000,
        () => 300,
        10_000,
      ),
      [],
    );
  });

  it("triggers no transfer for occasional slow writes", () => {
    assert.deepEqual(
      transfersWith((nowMs) => (nowMs % 10_000 === 0 ? 800 : 1), fast, 600_000),
      [],
    );
  });

  it("triggers no transfer if the followers are slow too, or their links are", () => {
    const seed = 1;
    const random = new Prng(seed);
    const disks: Record<string, Disk> = {
      constant: () => 4_000,
      sudden: (nowMs) => (nowMs < 10_000 ? 1 : 4_000),
      gradual: (nowMs) => nowMs / 100,
      varying: () => 500 + random.below(3_500),
      "stalling in turn": (nowMs) => (nowMs > 0 && random.chance(0.02) ? 2_000 : 1),
    };
    for (const [name, disk] of Object.entries(disks)) {
      // A new leader knows nothing about its followers.
      const transfers = transfersWith(disk, disk, 600_000).filter((atMs) => atMs > 10_000);
      assert.deepEqual(transfers, [], `${name}, seed ${seed}`);
    }
    assert.deepEqual(
      transfersWith(
        () => 1_000,
        () => 2_000,
        600_000,
      ),
      [],
    );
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
    assert.equal(test.server.status.isWalStalled, false);
    held = [];
    const put = assert.rejects(test.put("a", "1"), { message: errors.timeout.text });
    await test.pass(6_500);
    assert.equal(test.server.status.isWalStalled, false);
    await test.pass(1_000);
    await put;
    assert.equal(test.server.status.isWalStalled, true);
    const writes = held;
    held = undefined;
    for (const write of writes) write();
    await test.run();
    assert.equal(test.server.status.isWalStalled, false);
    assert.equal(test.get("a"), "1");
    assert.deepEqual(test.fatal, []);
  });
});
