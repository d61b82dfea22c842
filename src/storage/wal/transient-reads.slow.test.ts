/** One bad read, wherever it occurs, changes nothing. */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { DiskFault } from "../../lib/testing/fault-disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { entries, logDir, longLog, smallSegments } from "./testing/small-log.ts";
import { verifyWal } from "./verify.ts";

const faults: Record<string, DiskFault> = {
  "returns zeros": { code: "", returnsZeros: true },
  fails: { code: "EIO" },
};

for (const [name, fault] of Object.entries(faults)) {
  it(`the WAL keeps and returns every entry if any one read ${name}`, async () => {
    for (let bad = 0, reads = 1; bad < reads; bad++) {
      const log = await longLog(8);
      // No commit index covers this entry. Its frame spans two reads.
      await log.save({ entries: entries(9, 9, 1, 300_000) });
      await log.close();
      reads = 0;
      log.disk.hook = ({ kind }) => (kind === "read" && reads++ === bad ? fault : undefined);
      const opened = await log.open(0, { ...smallSegments, segmentBytes: 1e6, clock: systemClock });
      assert.equal(opened.lastIndex, 9, `read ${bad}`);
      await log.save({ entries: entries(10, 10) });
      const last = { index: 10 as RaftIndex, term: 1 as Term };
      const read = await log.wal.openCursor!().read(0 as RaftIndex, last, 1e6);
      assert.equal(read.entries.length, 10, `read ${bad}`);
      await log.close();
      const { segments, tornTail } = await verifyWal(logDir, log.disk);
      assert.deepEqual([segments.reduce((sum, { entries }) => sum + entries, 0), tornTail], [10, undefined]);
    }
  });
}
