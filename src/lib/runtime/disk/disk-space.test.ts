import assert from "node:assert/strict";
import { it } from "node:test";
import { spaceOf } from "./disk-space.ts";

it("counts blocks in units of frsize, not of the transfer size", () => {
  const space = spaceOf({ bavail: 10, blocks: 30, bsize: 2 ** 20, frsize: 4096 });
  assert.deepEqual(space, { availableBytes: 40_960, totalBytes: 122_880 });
});

it("uses bsize where the runtime reports no frsize", () => {
  const counts = { bavail: 10, blocks: 30, bsize: 512 };
  const expected = { availableBytes: 5120, totalBytes: 15_360 };
  assert.deepEqual(spaceOf(counts), expected);
  assert.deepEqual(spaceOf({ ...counts, frsize: 0 }), expected);
});

it("does not take a file system without counts for a full one", () => {
  assert.equal(spaceOf({ bavail: 0, blocks: 0, bsize: 512, frsize: 512 }), undefined);
});
