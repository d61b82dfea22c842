import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { EntriesWriter } from "../../backup/entries-file.ts";
import { formatName, parseName } from "../../backup/names.ts";
import { UnreadableFileError } from "../../backup/read-files.ts";
import { BackupTargetError } from "../../backup/target.ts";
import { beginMs, link, TestBackup } from "../../backup/testing/test-backup.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import { silentLogger } from "../../lib/logger.ts";
import { snapshotOf } from "../../state/snapshot/testing/snapshot-file.ts";
import {
  committed,
  databaseOf,
  type Frame,
  keysOf,
  logTo,
  put,
  trimmed,
  walOf,
} from "../testing/member-log.ts";
import { type BackupBaseOptions, backupBase } from "./backup-base.ts";
import { type Staging, UnfitBaseError, type WantedBase } from "./base-source.ts";
import { surveyWal } from "./survey-wal.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-backup-base-"));
after(() => rmSync(root, { recursive: true, force: true }));

const pointAt = (index: number) => ({ index, revision: index, atMs: beginMs + index });

/** One timeline, with a file for each entry after the first snapshot. */
async function backupOf(log: readonly Entry[], snapshotIndexes: readonly number[]) {
  const backup = new TestBackup();
  const timeline = backup.timeline({});
  const { target } = backup;

  for (const index of snapshotIndexes) {
    const file = snapshotOf(await databaseOf(log.slice(0, index)));
    const hash = createHash("sha256").update(file).digest();
    target.files.set(
      formatName({ kind: "snapshot", timeline, ...pointAt(index) }),
      Buffer.concat([file, hash]),
    );
  }

  const entryFiles = new Map<number, string>();
  for (const entry of log.slice(snapshotIndexes[0])) {
    const writer = new EntriesWriter();
    writer.addEntry(entry);
    writer.addRecoveryPoint(pointAt(entry.index));
    const file = writer.finish();
    entryFiles.set(entry.index, formatName({ kind: "entries", timeline, ...file }));
    target.files.set(entryFiles.get(entry.index)!, Buffer.concat(file.chunks));
  }
  return { backup, target, timeline, entryFiles, position: { written: link(timeline, log.length) } };
}

type Backup = Awaited<ReturnType<typeof backupOf>>;
type Changes = Partial<BackupBaseOptions & WantedBase>;

/** Returns the keys of the base, "unfit", or the message of any other error. */
async function baseFrom({ target, position }: Backup, frames: readonly Frame[], changes: Changes = {}) {
  const files = await walOf(frames);
  const wanted = { files, wal: (await surveyWal(files))!, indexMin: 0, ...changes };
  const options = { position, logger: silentLogger, isSingle: true, isInSync: true, ...changes };
  const staging = {
    createPath: async () => ({ dir: join(mkdtempSync(join(root, "base-")), "store") }),
  } as Staging;

  try {
    const base = await backupBase({ ...options, openTarget: async () => target }).fetch(wanted, staging);
    const keys = keysOf(base);
    await base.close();
    return keys;
  } catch (error) {
    return error instanceof UnfitBaseError ? "unfit" : (error as Error).message;
  }
}

describe("the choice of a recovery point", () => {
  /** Each point has a snapshot, whose download fails and so shows the choice. A restore would take longer. */
  async function pointsOf(log = logTo(5)): Promise<Backup> {
    const backup = await backupOf(log, [2, 3, 4, 5]);
    const { target } = backup;
    const read = target.read.bind(target);
    target.read = (name) => {
      const file = parseName(name);
      if (file?.kind === "snapshot") throw new BackupTargetError(`point ${file.index}`, { isOutage: true });
      return read(name);
    };
    return backup;
  }

  const wal = committed(logTo(4));

  it("passes the end of the WAL only in a single member's own history", async () => {
    const backup = await pointsOf();
    const unknown = { position: {} };

    assert.equal(await baseFrom(backup, wal), "point 5");
    assert.equal(await baseFrom(backup, wal, unknown), "point 4");

    // The record of the uploads may be older than the backup.
    const earlier = { position: { written: link(backup.timeline, 3) } };
    assert.equal(await baseFrom(backup, wal, earlier), "point 5");
    assert.equal(await baseFrom(backup, wal, { ...earlier, isSingle: false }), "point 4");
    assert.equal(await baseFrom(backup, wal, { ...earlier, isInSync: false }), "point 5");
    assert.equal(await baseFrom(backup, wal, { ...earlier, replacesRows: true }), "point 5");
    assert.equal(await baseFrom(backup, wal, { ...earlier, isInSync: false, replacesRows: true }), "point 4");
  });

  it("ends before an entry that differs from the WAL's", async () => {
    const forked = [...logTo(3), { ...put(4), data: put(40).data }, put(5)];
    assert.equal(await baseFrom(await pointsOf(forked), wal), "point 3");
    assert.equal(await baseFrom(await pointsOf(forked), wal, { indexMin: 4 }), "unfit");
  });

  it("follows the record of the uploads where no entry can be compared", async () => {
    const backup = await pointsOf();
    const later = trimmed(7, 8);
    const recorded = (timeline: string, index: number) => ({ position: { written: link(timeline, index) } });

    assert.equal(await baseFrom(backup, later, recorded(backup.timeline, 3)), "point 3");
    assert.equal(await baseFrom(backup, later, recorded("another", 3)), "unfit");
    assert.equal(await baseFrom(backup, later, { revisionMin: 5 }), "point 5");
    assert.equal(await baseFrom(backup, later, { revisionMin: 6 }), "unfit");
    assert.equal(await baseFrom(backup, later, { indexMin: 5 }), "point 5");
    assert.equal(await baseFrom(backup, later, { indexMin: 6 }), "unfit");
  });

  it("rules out no base if the target may be unmounted, or a part of it is unreadable", async () => {
    const empty = await backupOf([], []);
    empty.target.files.clear();
    assert.equal(await baseFrom(empty, wal), "the target is empty");
    assert.equal(await baseFrom(empty, wal, { position: {} }), "unfit");

    const denied = new BackupTargetError("permission denied");
    const withUnreadableEntries = await backupOf(logTo(3), [2]);
    withUnreadableEntries.target.failReads(withUnreadableEntries.entryFiles.get(3)!, denied);
    assert.match(await baseFrom(withUnreadableEntries, wal, { position: {} }), /permission denied/);

    const withOtherTimeline = await backupOf(logTo(2), [2]);
    withOtherTimeline.target.failReads(withOtherTimeline.backup.timeline({}, "snapshot 1"), denied);
    assert.match(await baseFrom(withOtherTimeline, wal, { indexMin: 3 }), /permission denied/);
  });
});

describe("the restore of a recovery point", () => {
  const outage = new BackupTargetError("no response", { isOutage: true });
  const wal = committed(logTo(4));

  it("stops before a corrupt file, and is of no use if that is too early", async () => {
    const backup = await backupOf(logTo(5), [2]);
    backup.target.files.set(backup.entryFiles.get(4)!, new Uint8Array(100));

    assert.equal(await baseFrom(backup, committed(logTo(3)), { indexMin: 3 }), "k2 k3");
    assert.match(await baseFrom(backup, committed(logTo(3)), { indexMin: 4 }), /not an entries file/);
  });

  it("stops before an unreadable file only if the WAL has its entries", async () => {
    const backup = await backupOf(logTo(4), [2]);
    backup.target.failReads(backup.entryFiles.get(4)!, new UnreadableFileError("the key is missing"));
    assert.equal(await baseFrom(backup, wal), "k2 k3");

    backup.target.failReads(backup.entryFiles.get(4)!, new BackupTargetError("permission denied"));
    assert.equal(await baseFrom(backup, wal), "k2 k3");
    assert.match(await baseFrom(backup, committed(logTo(3))), /permission denied/);
  });

  it("falls back to an earlier chain if a snapshot is corrupt, and rules out no base then", async () => {
    const backup = await backupOf(logTo(4), [2, 4]);
    const { files } = backup.target;
    for (const name of backup.entryFiles.values()) files.delete(name);
    const latest = formatName({ kind: "snapshot", timeline: backup.timeline, ...pointAt(4) });
    files.set(latest, new Uint8Array(100));

    assert.equal(await baseFrom(backup, wal), "k2");
    assert.match(await baseFrom(backup, wal, { indexMin: 3 }), /the snapshot is corrupt/);

    backup.target.failReads(latest, outage);
    assert.equal(await baseFrom(backup, wal), "no response");
  });

  it("does not stop for an outage, even if that looks like a rejection at first", async () => {
    const backup = await backupOf(logTo(4), [2]);
    backup.target.failReads(backup.entryFiles.get(3)!, outage);
    assert.equal(await baseFrom(backup, wal), "no response");

    backup.target.failReads(backup.entryFiles.get(3)!, new BackupTargetError("permission denied"));
    backup.target.has = () => Promise.reject(outage);
    assert.equal(await baseFrom(backup, wal), "no response");
  });
});
