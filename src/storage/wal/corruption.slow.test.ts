/** Truncates and corrupts WALs, and checks that reading never returns data that was not written. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftIndex } from "../../lib/ids.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { openWal } from "./open.ts";
import { checkContents, optionsFor, Recorder, testDir } from "./testing/crash-trial.ts";
import { emptyModel, type ModelState } from "./testing/log-model.ts";
import { framesEnd } from "./testing/small-log.ts";
import { WalCorruptError } from "./wal.ts";

interface WrittenLog {
  readonly disk: FaultDisk;
  /** For each flush: the model state, the latest segment and the end offset of its last frame. */
  readonly flushes: { readonly state: ModelState; readonly path: string; readonly end: number }[];
}

/** Writes a WAL with one flush per batch and closes it cleanly. */
async function writeLog(seed: number, batches: number, segmentBytes: number): Promise<WrittenLog> {
  const random = new Prng(seed);
  const disk = new FaultDisk();
  const ends = new Map<string, number>();
  let last = "";
  disk.hook = ({ kind, path, position, length }) => {
    if (kind !== "persist" || path.endsWith(".tmp")) return undefined;
    last = path;
    // The end of the frame, excluding the trailing zeros.
    ends.set(path, framesEnd(disk.contentOf(path)));
    assert.ok(ends.get(path)! <= position + length);
    return undefined;
  };
  const { wal } = await openWal(optionsFor(disk, random, segmentBytes), 0 as RaftIndex);
  const recorder = new Recorder(wal);
  const flushes: WrittenLog["flushes"] = [];
  for (let i = 0; i < batches; i++) {
    recorder.save(random);
    await recorder.flush();
    if (last !== "") flushes.push({ state: recorder.states.at(-1)!, path: last, end: ends.get(last)! });
  }
  await wal.close();
  flushes.push({ state: recorder.states.at(-1)!, path: last, end: ends.get(last)! });
  disk.hook = undefined;
  return { disk, flushes };
}

/** Opens a copy of the WAL with one file's content replaced. Returns the recovered state or the error. */
async function openChanged(
  log: WrittenLog,
  path: string,
  content: Uint8Array,
  states: readonly ModelState[],
): Promise<ModelState | WalCorruptError> {
  const disk = log.disk.afterKill();
  disk.put(path, content);
  try {
    const { wal, contents } = await openWal(optionsFor(disk, new Prng(1)), 0 as RaftIndex);
    await wal.close();
    return states[checkContents(contents, { states, acked: 0, released: 0 })]!;
  } catch (error) {
    if (error instanceof WalCorruptError) return error;
    throw error;
  }
}

/** Returns the last flush that wrote a frame, and the flush before it. */
function lastFlush({ flushes }: WrittenLog) {
  const { path, end, state } = flushes.at(-1)!;
  const before = flushes.findLast((flush) => flush.path !== path || flush.end !== end);
  return { path, end, state, before };
}

describe("a WAL truncated within its last write", () => {
  it("recovers the previous state at every length", async () => {
    for (let seed = 1; seed <= 3; seed++) {
      const log = await writeLog(seed, 12, 1 << 20);
      const { path, end, state, before } = lastFlush(log);
      assert.ok(before !== undefined && before.path === path);
      const content = log.disk.contentOf(path);
      for (let length = before.end; length <= content.length; length++) {
        const found = await openChanged(log, path, content.slice(0, length), [before.state, state]);
        const expected: ModelState = length >= end ? state : before.state;
        assert.equal(found, expected, `seed ${seed}, ${length} bytes of ${path}`);
        if (length > end + 64) break;
      }
    }
  });

  it("recovers the previous state if the write is zeroed from any byte onwards, or keeps it if little padding is missing", async () => {
    for (let seed = 1; seed <= 3; seed++) {
      const log = await writeLog(seed, 12, 1 << 20);
      const { path, end, state, before } = lastFlush(log);
      assert.ok(before !== undefined && before.path === path);
      for (let cut = before.end; cut < end; cut++) {
        const content = log.disk.contentOf(path);
        content.fill(0, cut);
        const found = await openChanged(log, path, content, [before.state, state]);
        assert.equal(
          found,
          cut > end - 8 ? state : before.state,
          `seed ${seed}, zeroed from ${cut} in ${path}`,
        );
      }
    }
  });

  it("recovers only a prefix of the written data when truncated at any offset", async () => {
    const log = await writeLog(7, 25, 1 << 20);
    const states = [emptyModel, ...log.flushes.map((flush) => flush.state)];
    const { path } = lastFlush(log);
    const content = log.disk.contentOf(path);
    let prefixes = 0;
    for (let length = 0; length < content.length; length += 101) {
      const found = await openChanged(log, path, content.slice(0, length), states);
      if (!(found instanceof WalCorruptError)) prefixes++;
    }
    assert.ok(prefixes > 0);
  });
});

/** Zeroes about half of the 512-byte sectors, only within [start, end). Returns their number. */
function zeroRandomSectors(bytes: Uint8Array, start: number, end: number, random: Prng): number {
  const sectorEnd = (at: number) => (Math.floor(at / 512) + 1) * 512;
  let zeroed = 0;
  for (let from = start; from < end; from = sectorEnd(from)) {
    if (random.chance(0.5)) continue;
    bytes.fill(0, from, Math.min(sectorEnd(from), end));
    zeroed++;
  }
  return zeroed;
}

describe("a WAL with unwritten sectors in its last write", () => {
  it("is repaired for any subset of sectors", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const random = new Prng(seed);
      const log = await writeLog(seed, 10, 1 << 20);
      const { path, end, state, before } = lastFlush(log);
      assert.ok(before !== undefined && before.path === path);
      const content = log.disk.contentOf(path);
      for (let round = 0; round < 40; round++) {
        const torn = content.slice();
        const missing = zeroRandomSectors(torn, before.end, end, random);
        const found = await openChanged(log, path, torn, [before.state, state]);
        assert.equal(found, missing > 0 ? before.state : state, `seed ${seed}, round ${round}`);
      }
    }
  });
});

describe("a WAL with flipped bits", () => {
  it("is either rejected with file and offset or read back unchanged", async () => {
    for (let seed = 1; seed <= 6; seed++) {
      const random = new Prng(seed);
      const log = await writeLog(seed, 40, 8 * 1024);
      const { state } = log.flushes.at(-1)!;
      const paths = log.disk.paths();
      assert.ok(paths.length > 2);
      let rejected = 0;
      for (let round = 0; round < 150; round++) {
        const path = random.pick(paths);
        const content = log.disk.contentOf(path);
        const flips = 1 + random.below(3);
        let first = content.length;
        for (let i = 0; i < flips; i++) {
          const at = random.below(content.length);
          content[at] = content[at]! ^ (1 << random.below(8));
          first = Math.min(first, at);
        }
        const found = await openChanged(log, path, content, [state]);
        if (!(found instanceof WalCorruptError)) continue;
        rejected++;
        assert.ok(found.message.includes(found.file) && found.message.includes(String(found.offset)));
        assert.ok(found.file.startsWith(testDir));
      }
      assert.ok(rejected > 50, `seed ${seed}: only ${rejected} were rejected`);
    }
  });

  it("is rejected if any single bit of the last frame is flipped", async () => {
    const log = await writeLog(3, 9, 1 << 20);
    const { path, end, state, before } = lastFlush(log);
    assert.ok(before !== undefined && before.path === path);
    const content = log.disk.contentOf(path);
    for (let bit = before.end * 8; bit < end * 8; bit += bit < (before.end + 32) * 8 ? 1 : 11) {
      const flipped = content.slice();
      flipped[bit >> 3] = flipped[bit >> 3]! ^ (1 << (bit & 7));
      const found = await openChanged(log, path, flipped, [before.state, state]);
      assert.ok(found instanceof WalCorruptError, `bit ${bit} of ${path}`);
      assert.equal(found.file, path);
      assert.equal(found.offset, before.end);
    }
  });

  it("is rejected if a sector in the middle is zeroed, even though later frames are valid", async () => {
    const log = await writeLog(5, 30, 1 << 20);
    const { path, before, state } = lastFlush(log);
    const content = log.disk.contentOf(path);
    for (let from = 512; from + 512 < before!.end - 4096; from += 512) {
      const zeroed = content.slice();
      zeroed.fill(0, from, from + 512);
      const found = await openChanged(log, path, zeroed, [state]);
      assert.ok(found instanceof WalCorruptError, `sector at ${from}`);
      assert.match(found.message, /followed by a valid frame|truncated|invalid|mismatch|zeroed/);
    }
  });
});
