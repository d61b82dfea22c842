import assert from "node:assert/strict";
import { it } from "node:test";
import { spaceOf } from "./disk-space.ts";

const counts = { type: 0, bavail: 10, bfree: 10, blocks: 30, bsize: 512, files: 9, ffree: 1 };

it("counts blocks in units of frsize, not of the transfer size", () => {
  const space = spaceOf({ ...counts, bsize: 2 ** 20, frsize: 4096 });
  assert.deepEqual([space?.availableBytes, space?.totalBytes], [40_960, 122_880]);
});

it("uses bsize where the runtime reports no frsize", () => {
  for (const space of [spaceOf(counts), spaceOf({ ...counts, frsize: 0 })])
    assert.deepEqual([space?.availableBytes, space?.totalBytes], [5120, 15_360]);
});

it("does not take a file system without counts for a full one", () => {
  assert.equal(spaceOf({ ...counts, bavail: 0, blocks: 0 }), undefined);
  assert.equal(spaceOf({ ...counts, files: 0, ffree: 0 })?.lacksInodes, false);
  assert.equal(spaceOf({ ...counts, ffree: 0 })?.lacksInodes, true);
});

it("counts the reserved blocks only for root on ext4", {
  skip: process.platform !== "linux" && "needs Linux",
}, () => {
  const [ext4, overlayfs, btrfs] = [0xef53, 0x794c7630, 0x9123683e];
  const full = { ...counts, type: ext4, bavail: 0, bfree: 50_000, blocks: 1_000_000, bsize: 1 };
  const forRoot = (changes: object) => spaceOf({ ...full, ...changes }, () => true)?.availableBytes;

  assert.equal(forRoot({}), 50_000 - 4096);
  assert.equal(forRoot({ type: overlayfs }), 50_000 - 4096);
  assert.equal(forRoot({ bfree: 4000 }), 0);
  assert.equal(forRoot({ type: btrfs }), 0);
  assert.equal(forRoot({ type: overlayfs, files: 0 }), 0);
  assert.equal(spaceOf(full, () => false)?.availableBytes, 0);
  assert.equal(spaceOf(full, () => true)?.unprivilegedBytes, 0);
});
