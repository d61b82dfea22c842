/** Tests for opening a WAL whose files were modified externally. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { crc32c } from "../../lib/crc32c.ts";
import { UnknownFormatError } from "../../lib/unknown-format-error.ts";
import { createSegment } from "./create-segment.ts";
import { emptyLogState } from "./log-state.ts";
import { salvageWal } from "./salvage.ts";
import { segmentName } from "./segment-name.ts";
import {
  assertCorrupt,
  entries,
  entry,
  formatEntries,
  frameStarts,
  hardState,
  logDir,
  logMetadata,
  longLog,
  SmallLog,
  smallSegments,
} from "./testing/small-log.ts";
import { WalMetadataError } from "./wal.ts";

describe("openWal on a modified directory", () => {
  it("rejects another member's WAL, but accepts any WAL if no metadata is given", async () => {
    const log = new SmallLog();
    await log.open();
    await log.close();
    await assert.rejects(log.open(0, { metadata: Uint8Array.from([9]) }), WalMetadataError);
    const contents = await log.open(0, { metadata: new Uint8Array(0) });
    assert.deepEqual(contents.metadata, logMetadata);
    // New segments inherit the existing metadata.
    for (let index = 1; index <= 20; index++) await log.save({ entries: [entry(index, 1, 500)] });
    assert.deepEqual((await log.reopen(0, smallSegments)).metadata, logMetadata);
  });

  it("removes a partially created segment", async () => {
    const log = await longLog(3);
    await log.close();
    log.disk.put(`${logDir}/${segmentName(9, 4).name}.tmp`, new Uint8Array(100));
    await log.open(0, smallSegments);
    assert.ok(log.files().every((name) => !name.endsWith(".tmp")));
  });

  it("rejects a WAL with a missing segment, unless that segment is not needed", async () => {
    const log = await longLog(40);
    await log.close();
    const files = log.files();
    assert.ok(files.length > 4);
    await log.disk.remove(`${logDir}/${files[2]}`);
    const error = await assertCorrupt(
      log.open(0, smallSegments),
      new RegExp(`the segment after ${files[1]} is missing`),
    );
    assert.equal(error.file, `${logDir}/${files[3]}`);
    assert.deepEqual(log.warnings, []);
    const contents = await log.open(38, smallSegments);
    assert.equal(formatEntries(contents.entries), "39@1 40@1");
    assert.deepEqual(log.files(), files.slice(3));
    assert.equal(log.warnings.length, 2);
  });

  it("detects a missing last segment from the applied index", async () => {
    const log = await longLog(40);
    await log.close();
    const files = log.files();
    const removed = log.disk.contentOf(`${logDir}/${files.at(-1)}`);
    await log.disk.remove(`${logDir}/${files.at(-1)}`);
    await assertCorrupt(
      log.open(40, smallSegments),
      /the log ends with entry \d+, but entries up to 40 were applied/,
    );
    log.disk.put(`${logDir}/${files.at(-1)}`, removed);
    await log.open(40, smallSegments);
  });

  it("rejects segments that were swapped, renamed or copied from another WAL", async () => {
    const log = await longLog(40);
    await log.close();
    const [first, second, third] = log.files().map((name) => `${logDir}/${name}`);
    const [a, b] = [log.disk.contentOf(first!), log.disk.contentOf(second!)];
    log.disk.put(first!, b);
    log.disk.put(second!, a);
    await assertCorrupt(log.open(0, smallSegments), /file name does not match the segment header/);
    log.disk.put(first!, a);
    log.disk.put(second!, b);
    await log.open(0, smallSegments);
    await log.close();

    const other = await longLog(40);
    await other.close();
    // The same file names and entries, but a different checksum chain.
    assert.deepEqual(other.files(), log.files());
    const foreign = new SmallLog();
    foreign.disk = other.disk;
    const salted = await (async () => {
      const again = new SmallLog();
      await again.open(0, { ...smallSegments, random: () => 12345 });
      for (let index = 1; index <= 40; index++) {
        await again.save({ entries: [entry(index, 1, 500)], hardState: hardState(1, 2n, index) });
      }
      await again.close();
      return again.disk;
    })();
    foreign.disk.put(third!, salted.contentOf(third!));
    await assertCorrupt(foreign.open(0, smallSegments), /does not match the next segment/);
  });

  it("rejects a frame that was copied to another offset", async () => {
    const log = new SmallLog();
    await log.open();
    for (let index = 1; index <= 3; index++) await log.save({ entries: [entry(index, 1, 90)] });
    await log.close();
    const path = log.disk.paths()[0]!;
    const content = log.disk.contentOf(path);
    const frames = frameStarts(content);
    assert.equal(frames.length, 4);
    const copied = content.slice();
    copied.copyWithin(frames[3]!, frames[2]!, frames[3]!);
    log.disk.put(path, copied);
    const error = await assertCorrupt(log.open(), /invalid frame header/);
    assert.equal(error.offset, frames[3]);
  });

  it("rejects a frame from a diverged copy of the WAL", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ entries: [entry(1)] });
    const copy = new SmallLog();
    await log.close();
    copy.disk = log.disk.afterKill();
    for (const [fork, term] of [
      [log, 2],
      [copy, 3],
    ] as const) {
      await fork.open();
      await fork.save({ entries: [entry(2, term, 100)] });
      await fork.save({ entries: [entry(3, term, 100)] });
      await fork.close();
    }
    const path = log.disk.paths()[0]!;
    const content = log.disk.contentOf(path);
    const third = frameStarts(content)[3]!;
    content.set(copy.disk.contentOf(path).subarray(third), third);
    log.disk.put(path, content);
    const error = await assertCorrupt(log.open(), /broken frame checksum chain/);
    assert.equal(error.offset, third);
  });

  it("rejects data that a torn write cannot explain", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ entries: entries(1, 3, 1, 700) });
    await log.close();
    const path = log.disk.paths()[0]!;
    const content = log.disk.contentOf(path);
    const last = frameStarts(content).at(-1)!;
    const frameEnd = last + 32 + new DataView(content.buffer).getUint32(last + 12, true);
    const assertCorruptAfter = async (change: (bytes: Uint8Array) => void, pattern: RegExp) => {
      const changed = content.slice();
      change(changed);
      log.disk.put(path, changed);
      const error = await assertCorrupt(log.open(), pattern);
      assert.equal(error.offset, last);
    };
    // The header is zeroed, but the rest of its sector is intact.
    await assertCorruptAfter((bytes) => bytes.fill(0, last, last + 32), /zeroed frame header/);
    // A sector is zeroed, and nonzero data follows the frame.
    await assertCorruptAfter((bytes) => {
      bytes.fill(0, 1024, 1536);
      bytes[frameEnd + 600] = 1;
    }, /followed by nonzero data/);
  });

  it("rejects a WAL that ends before the commit index", async () => {
    const log = new SmallLog();
    await log.disk.makeDir(logDir);
    const { file } = await createSegment({
      disk: log.disk,
      dir: logDir,
      sync: true,
      metadata: logMetadata,
      state: { ...emptyLogState(5 as never), hardState: hardState(1, 1n, 9) },
      sequence: 0,
      salt: 1,
      previousEnd: 0,
      previousChain: 0,
    });
    await file.close();
    await assertCorrupt(log.open(5), /ends with entry 5, but entries up to 9 were committed/);
  });

  it("rejects an empty segment, an unrelated file and a newer format", async () => {
    const name = segmentName(0, 1).name;
    const assertCorruptFile = async (content: Uint8Array, pattern: RegExp) => {
      const log = new SmallLog();
      log.disk.put(`${logDir}/${name}`, content);
      const error = await assertCorrupt(log.open(), pattern);
      assert.equal(error.offset, 0);
    };
    await assertCorruptFile(new Uint8Array(0), /truncated segment header/);
    await assertCorruptFile(new Uint8Array(4096), /invalid segment magic number/);
    await assertCorruptFile(new Uint8Array(4096).fill(65), /invalid segment magic number/);
    const log = new SmallLog();
    await log.open();
    await log.close();
    const content = log.disk.contentOf(log.disk.paths()[0]!);
    const corrupted = content.slice();
    corrupted[20] = 9;
    await assertCorruptFile(corrupted, /segment header checksum mismatch/);
    const later = content.slice();
    later[8] = 2;
    await assertCorruptFile(later, /segment header checksum mismatch/);

    new DataView(later.buffer).setUint32(60, crc32c(later.subarray(0, 60)), true);
    log.disk.put(log.disk.paths()[0]!, later);
    await assert.rejects(log.open(), UnknownFormatError);
    const files = { disk: log.disk, dir: logDir, clock: log.clock };
    await assert.rejects(salvageWal(files, entry(1, 1)), UnknownFormatError);
  });

  it("truncates a torn tail with a warning, and keeps a copy until its segment is removed", async () => {
    const log = await longLog(3);
    await log.close();
    const path = log.disk.paths().at(-1)!;
    const content = log.disk.contentOf(path);
    const last = frameStarts(content).at(-1)!;
    log.disk.put(path, content.slice(0, last + 100));
    const contents = await log.open(0, smallSegments);
    assert.equal(contents.lastIndex, 2);
    assert.equal(log.disk.contentOf(path).length, last);
    assert.equal(log.warnings.length, 1);
    assert.match(log.warnings[0]!, /repaired a torn write .*"bytes":100/);
    const broken = log.files().filter((name) => name.endsWith(".broken"));
    assert.equal(broken.length, 1);
    assert.deepEqual(log.disk.contentOf(`${logDir}/${broken[0]}`), content.slice(last, last + 100));
    for (let index = 3; index <= 30; index++) await log.save({ entries: [entry(index, 1, 500)] });
    await log.reopen(0, smallSegments);
    assert.equal(log.warnings.length, 1);
    log.wal.release(30 as never, 1);
    await log.reopen(30, smallSegments);
    assert.deepEqual(
      log.files().filter((name) => name.endsWith(".broken")),
      [],
    );
  });

  it("repairs a torn tail even if there is no space for the copy", async () => {
    const log = await longLog(2);
    await log.close();
    const path = log.disk.paths().at(-1)!;
    const content = log.disk.contentOf(path);
    log.disk.put(path, content.slice(0, frameStarts(content).at(-1)! + 7));
    log.disk.hook = ({ kind, path: at }) =>
      kind === "write" && at.endsWith(".broken") ? { code: "ENOSPC" } : undefined;
    assert.equal((await log.open(0, smallSegments)).lastIndex, 1);
    assert.match(log.warnings[0]!, /failed to save a copy.*ENOSPC/);
  });

  it("syncs the recovered data before returning", async () => {
    const log = new SmallLog();
    await log.open();
    const synced: string[] = [];
    await log.close();
    log.disk.hook = ({ kind }) => {
      synced.push(kind);
      return undefined;
    };
    await log.open();
    assert.ok(synced.includes("sync") && synced.includes("syncDir"));
  });

  it("never syncs if sync is false", async () => {
    const log = new SmallLog();
    const seen = new Set<string>();
    log.disk.hook = ({ kind }) => {
      seen.add(kind);
      return undefined;
    };
    await log.open(0, { sync: false, segmentBytes: 4096 });
    for (let index = 1; index <= 30; index++) await log.save({ entries: [entry(index, 1, 500)] });
    const contents = await log.reopen(0, { sync: false, segmentBytes: 4096 });
    assert.equal(contents.lastIndex, 30);
    for (const kind of ["sync", "syncDir", "writeDurably"]) assert.ok(!seen.has(kind), kind);
    assert.deepEqual(log.syncs, []);
  });
});
