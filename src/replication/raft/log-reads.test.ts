import assert from "node:assert/strict";
import { it } from "node:test";
import type { MemberId, RaftIndex } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { entries, SmallLog, snapshotAt } from "../../storage/wal/testing/small-log.ts";
import { LogReads } from "./log-reads.ts";

it("declines an optional read only if the rest of the WAL is larger than the database", async () => {
  const log = new SmallLog();
  await log.open(0, { segmentBytes: 600_000 });
  for (let index = 1; index <= 200; index++)
    await log.save({ entries: entries(index, index, 1, index <= 100 ? 10_000 : 100) });
  const reads = new LogReads(log.wal, silentLogger, () => 500_000);
  const isServed = async (after: number, isOptional: boolean) => {
    const read = { to: 2n as MemberId, last: snapshotAt(200, 1), bytesMax: 1000, isOptional };
    return (await reads.read({ ...read, after: after as RaftIndex })) !== undefined;
  };
  assert.deepEqual(
    [await isServed(65, true), await isServed(45, true), await isServed(45, false)],
    [true, false, true],
  );
  await log.wal.close();
});
