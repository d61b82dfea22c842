import assert from "node:assert/strict";
import { it } from "node:test";
import type { RaftIndex } from "../../../lib/ids.ts";
import { Metrics } from "../../../lib/metrics.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { createServerMetrics } from "../../../state/metrics/server-metrics.ts";
import { DiskSpaceMonitor } from "../../../state/persistence/disk-space-monitor.ts";
import { SnapshotSpace } from "./snapshot-space.ts";

const MB = 1e6;
const noSpace = Object.assign(new Error("write"), { code: "ENOSPC" });

function member(availableBytes: number) {
  const [clock, free, node] = [
    new FakeClock(),
    { availableBytes, totalBytes: 1e9 },
    { commitIndex: 5 as RaftIndex },
  ];
  const diskSpace = new DiskSpaceMonitor(clock, silentLogger, [
    {
      dir: "data",
      reserveBytes: 0,
      space: async () => ({ ...free }),
      reservedBytes: async () => 0,
      createReserve: async () => true,
      shrinkReserve: async () => {},
    },
  ]);
  const metrics = createServerMetrics(new Metrics());
  const space = new SnapshotSpace({ clock, logger: silentLogger, metrics, diskSpace, node });
  return { clock, free, node, diskSpace, space };
}

it("a member rejects a snapshot only after an attempt, and frees what it does not need first", async () => {
  const { free, diskSpace, space } = member(20 * MB);
  assert.equal(await space.admit(25 * MB), true);
  space.failed(noSpace);
  assert.equal(await space.admit(25 * MB), false);
  assert.match(space.problem!, /26 MB are needed and 20 MB are free/);
  diskSpace.subscribe({ reclaim: async () => Boolean(Object.assign(free, { availableBytes: 30 * MB })) });
  assert.equal(await space.admit(25 * MB), true);
  assert.equal(space.problem, undefined);
});

it("a member that catches up from the log no longer reports a rejected snapshot", async () => {
  const { node, space } = member(20 * MB);
  await space.admit(25 * MB);
  space.failed(noSpace);
  space.tick();
  assert.notEqual(space.problem, undefined);
  node.commitIndex = 6 as RaftIndex;
  space.tick();
  assert.equal(space.problem, undefined);
});

it("a snapshot that filled the disk is tried again after longer and longer delays, or with more space", async () => {
  const { clock, free, space } = member(30 * MB);
  const triedAtMinutes: number[] = [];
  for (let minute = 0; minute < 20; minute++, await clock.advance(60_000)) {
    if (!(await space.admit(25 * MB))) continue;
    triedAtMinutes.push(minute);
    space.failed(noSpace);
  }
  assert.deepEqual(triedAtMinutes, [0, 1, 3, 7, 15]);
  free.availableBytes = 40 * MB;
  assert.equal(await space.admit(25 * MB), true);
});

it("a snapshot that ran out of space although it fitted is reported with its error, not with a guess", async () => {
  const { space } = member(70_000 * MB);
  assert.equal(await space.admit(0.3 * MB), true);
  space.failed(Object.assign(new Error("cannot write store.db"), { code: "ENOSPC" }));

  const expected =
    /snapshot: an attempt has failed with 70 GB free \(cannot write store\.db\); free disk space/;
  assert.match(space.problem!, expected);
  assert.equal(await space.admit(0.3 * MB), false);
  assert.match(space.problem!, expected);
});
