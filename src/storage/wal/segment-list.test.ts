import assert from "node:assert/strict";
import { it } from "node:test";
import { salvageWal } from "./salvage.ts";
import { withSegmentsFrom } from "./segment-list.ts";
import { entry, logDir, longLog } from "./testing/small-log.ts";

it("salvages the same log from an intact WAL without the segments before the position", async () => {
  const last = 16;
  const log = await longLog(last);
  await log.wal.close();
  const files = { disk: log.disk, clock: log.clock, dir: logDir };

  for (let index = 1; index <= last; index++) {
    const { list } = withSegmentsFrom(log.disk, index);
    const disk = Object.assign(Object.create(log.disk), { list, open: log.disk.open.bind(log.disk) });
    const position = { index: entry(index).index, term: entry(index).term };
    assert.deepEqual(await salvageWal({ ...files, disk }, position), await salvageWal(files, position));
  }

  assert.ok((await log.disk.list(logDir)).length > 2);
  assert.equal((await withSegmentsFrom(log.disk, last).list(logDir)).length, 1);
});
