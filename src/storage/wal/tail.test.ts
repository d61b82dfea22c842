/**
 * One example on each side of every rule that tells a torn write from corruption. corruption.slow.test.ts has
 * the random ones.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sameBytes } from "../../lib/bytes.ts";
import { frameTargetBytes, paddingBytesMin, sectorBytes } from "./format.ts";
import { assertCorrupt, entry, frameStarts, framesEnd, SmallLog } from "./testing/small-log.ts";

/** The file offsets of a frame, and of the first sector that starts within it. */
interface Frame {
  readonly start: number;
  readonly sector: number;
  readonly end: number;
}

type Change = (content: Uint8Array, frame: Frame) => Uint8Array;

/**
 * Writes entries 1 and 2 in one frame each, and changes frame `frameIndex`. Frame 0 has the segment's initial
 * state.
 */
async function changedLog(frameIndex: number, change: Change, { sync = true } = {}): Promise<SmallLog> {
  const log = new SmallLog();
  await log.open(0, { sync });
  for (const index of [1, 2]) await log.save({ entries: [entry(index, 1, 2000)] });
  await log.close();

  const path = log.disk.paths()[0]!;
  const content = log.disk.contentOf(path);
  const bounds = [...frameStarts(content), framesEnd(content)];
  const [start, end] = [bounds[frameIndex]!, bounds[frameIndex + 1]!];
  const sector = (Math.floor(start / sectorBytes) + 1) * sectorBytes;
  log.disk.put(path, change(content, { start, sector, end }));
  return log;
}

const zeroFirstSector: Change = (content, { start, sector }) => content.fill(0, start, sector);

const flipBit: Change = (content, { sector }) => {
  content[sector] = content[sector]! ^ 1;
  return content;
};

describe("the last frame of a WAL", () => {
  const tornWrites: Record<string, Change> = {
    "stops within its header": (content, { start }) => content.fill(0, start + 16),
    "lacks its first sector": zeroFirstSector,
    "lacks a later sector": (content, { sector }) => content.fill(0, sector, sector + sectorBytes),
    "lacks its minimum padding": (content, { end }) => content.fill(0, end - paddingBytesMin),
    "ends after the file": (content, { end }) => content.slice(0, end - 1),
  };
  for (const [name, change] of Object.entries(tornWrites)) {
    it(`is removed as a torn write if it ${name}`, async () => {
      const log = await changedLog(2, change);
      assert.equal((await log.open()).lastIndex, 1);
    });
  }

  it("is kept if it lacks only a part of its minimum padding", async () => {
    for (const missingBytes of [1, paddingBytesMin - 1]) {
      const log = await changedLog(2, (content, { end }) => content.fill(0, end - missingBytes));
      assert.equal((await log.open()).lastIndex, 2);
    }
  });

  it("is corrupt if it is complete and has a flipped bit, also if the file ends with it", async () => {
    const flipAndTrim: Change = (content, frame) => flipBit(content, frame).slice(0, frame.end);
    for (const change of [flipBit, flipAndTrim]) {
      const log = await changedLog(2, change);
      await assertCorrupt(log.open(), /frame checksum mismatch/);
    }
  });

  it("is corrupt if it is incomplete and has the segment's initial state, which was synced before the file had its name", async () => {
    const log = await changedLog(0, (content, { end }) => content.slice(0, end - 1));
    await assertCorrupt(log.open(), /truncated frame/);
  });

  it("is kept if its checksum takes several steps", async () => {
    const log = new SmallLog();
    const large = entry(1, 1, frameTargetBytes + 1000);
    await log.open();
    await log.save({ entries: [large] });
    const { entries } = await log.reopen();
    assert.ok(sameBytes(entries[0]!.data, large.data));
  });
});

describe("a frame that lacks its first sector and is followed by another", () => {
  it("is corrupt, because it was synced before the other was written", async () => {
    const log = await changedLog(1, zeroFirstSector);
    await assertCorrupt(log.open(), /followed by a valid frame/);
  });

  it("is corrupt even if only the header of the other was written", async () => {
    const log = await changedLog(1, (content, frame) =>
      zeroFirstSector(content, frame).fill(0, frame.end + 32),
    );
    await assertCorrupt(log.open(), /followed by a valid frame/);
  });

  it("is removed as a torn write if syncing was disabled, also if the file ends within the other's header", async () => {
    const zeroAndTrim: Change = (content, frame) => zeroFirstSector(content, frame).slice(0, frame.end + 16);
    for (const change of [zeroFirstSector, zeroAndTrim]) {
      const log = await changedLog(1, change, { sync: false });
      assert.equal((await log.open()).lastIndex, 0);
    }
  });
});
