/** Tests server/corruption/prospects.ts on real WALs, which that layer may not read. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { hasOwnBase, obstacleToRepair, type RepairEnvironment } from "../../server/corruption/prospects.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { replaceWal, type WalFiles } from "../../storage/wal/salvage.ts";
import {
  entries,
  hardState,
  logDir,
  logMetadata,
  SmallLog,
  snapshotAt,
} from "../../storage/wal/testing/small-log.ts";
import { walExtentOf } from "./wal-extent.ts";

/** As after a restore, the entries after `index` are in a segment that is named for entry 1. */
async function walAfter(index: number): Promise<WalFiles> {
  const log = new SmallLog();
  await log.open();
  if (index > 0) await log.save({ snapshot: snapshotAt(index, 1), hardState: hardState(1, 0n, index) });
  await log.save({ entries: entries(index + 1, 110) });
  await log.close();
  return { disk: log.disk, clock: log.clock, dir: logDir };
}

const withWal = (files: WalFiles) => ({ walExtent: () => walExtentOf(files) });
const wholeWal = withWal(await walAfter(0));
const trimmedWal = withWal(await walAfter(100));
const withoutObstacles = { requireSpace: async () => {}, killedRepairs: async () => undefined };

/** By default, the WAL has the entries after 100, and there is no backup. */
const environmentWith = (changes: Partial<RepairEnvironment>) =>
  ({ ...trimmedWal, ...withoutObstacles, mayLose: false, ...changes }) as RepairEnvironment;

const snapshotUpTo = (index: number) => ({ snapshotEnd: async () => index });
const backupUpTo = (index: number) => ({ backupEnd: async () => index });
const silentBackup = { backupEnd: () => Promise.reject(new Error("timed out")) };

describe("a base that needs no peer", () => {
  it("is an empty database if the WAL starts at the first entry", async () => {
    assert.equal(await hasOwnBase(environmentWith({ ...silentBackup, ...wholeWal })), true);
    assert.equal(await hasOwnBase(environmentWith({})), false);
  });

  it("is a backup that reaches the WAL", async () => {
    assert.equal(await hasOwnBase(environmentWith(backupUpTo(100))), true);
    assert.equal(await hasOwnBase(environmentWith(backupUpTo(99))), false);
  });
});

describe("a single member whose WAL has its last 10 entries, up to revision 50", () => {
  const hopeless = /neither its WAL nor a backup has the corrupt value/;

  /** The value at `modRevision` is corrupt, and the key was last written at `latestRevision`. */
  function obstacleOf(environment: RepairEnvironment, modRevision?: number, latestRevision = modRevision) {
    const error = new BackendCorruptError("db", "row 3", "a value fails its checksum");
    if (modRevision !== undefined) error.version = { key: "k", modRevision };

    const backend = {
      position: { appliedIndex: 110, revision: 50 },
      latestMetadata: () => ({ modRevision: latestRevision }),
      sizes: () => ({ inUseBytes: 100, deletionBytes: 20 }),
    };
    return obstacleToRepair(environment, backend as unknown as Backend, error);
  }

  it("stops for a value only if the WAL may have it", async () => {
    assert.equal(await obstacleOf(environmentWith({}), 41), undefined);
    assert.match((await obstacleOf(environmentWith({}), 40))!, hopeless);
    assert.equal(await obstacleOf(environmentWith(wholeWal), 2), undefined);
  });

  it("gives up its history for an earlier version only if it may lose writes", async () => {
    assert.match((await obstacleOf(environmentWith({}), 2, 3))!, hopeless);
    assert.equal(await obstacleOf(environmentWith({ mayLose: true }), 2, 3), undefined);
  });

  it("stops for an unknown row, and if a replaced WAL is left", async () => {
    assert.equal(await obstacleOf(environmentWith({})), undefined);

    const walFiles = await walAfter(0);
    await replaceWal(walFiles, {
      metadata: logMetadata,
      hardState: undefined,
      snapshot: snapshotAt(100, 1),
      entries: entries(101, 110),
    });
    assert.equal(await obstacleOf(environmentWith(withWal(walFiles)), 2), undefined);
    assert.equal(await obstacleAfterCheck(environmentWith(withWal(walFiles)), 2), undefined);
  });

  it("counts on the snapshot of a stop that the WAL continues, without a query of the backup", async () => {
    assert.equal(await obstacleOf(environmentWith({ ...snapshotUpTo(100), ...silentBackup }), 2), undefined);
    assert.match((await obstacleOf(environmentWith(snapshotUpTo(99)), 2))!, hopeless);
  });

  it("counts on a backup that the WAL does not continue only if it may lose writes", async () => {
    assert.equal(await obstacleOf(environmentWith(backupUpTo(100)), 2), undefined);
    assert.match((await obstacleOf(environmentWith(backupUpTo(99)), 2))!, hopeless);
    assert.equal(await obstacleOf(environmentWith({ ...backupUpTo(99), mayLose: true }), 2), undefined);
    assert.match((await obstacleOf(environmentWith({ ...backupUpTo(0), mayLose: true }), 2))!, hopeless);
  });

  it("waits for a silent backup only if it may need it", async () => {
    for (const modRevision of [2, undefined])
      await assert.rejects(obstacleOf(environmentWith(silentBackup), modRevision), /may need the backup/);
    assert.equal(await obstacleOf(environmentWith(silentBackup), 41), undefined);
  });

  /** The check has found several problems. The oldest lost value is that of `modRevision`. */
  function obstacleAfterCheck(
    environment: RepairEnvironment,
    modRevision: number,
    latestRevision = modRevision,
  ) {
    const backend = {
      checkAtOpen: { kind: "unreadable", oldestLost: { key: "k", modRevision } },
      position: { appliedIndex: 110, revision: 50 },
      latestMetadata: () => ({ modRevision: latestRevision }),
      sizes: () => ({ inUseBytes: 100 }),
    };
    return obstacleToRepair(environment, backend as unknown as Backend, new Error("a page is malformed"));
  }

  it("stops for any row only if the WAL or the backup may have the oldest lost value", async () => {
    assert.match((await obstacleAfterCheck(environmentWith({}), 40))!, hopeless);
    assert.match((await obstacleAfterCheck(environmentWith({ mayLose: true }), 40))!, hopeless);
    assert.equal(await obstacleAfterCheck(environmentWith({}), 41), undefined);
    assert.equal(await obstacleAfterCheck(environmentWith(backupUpTo(100)), 40), undefined);
  });

  it("stops once that key has been written again", async () => {
    assert.equal(await obstacleAfterCheck(environmentWith({}), 40, 50), undefined);
  });

  it("waits for a silent backup although the WAL has that value, because of the other problems", async () => {
    await assert.rejects(obstacleAfterCheck(environmentWith(silentBackup), 41), /may need the backup/);
  });

  it("does not stop without disk space for a copy, and for the deletion of its keys", async () => {
    const requireSpace = (bytes: number) => Promise.reject(new Error(`it lacks ${bytes} bytes`));
    await assert.rejects(obstacleOf(environmentWith({ requireSpace }), 41), /lacks 120 bytes/);
  });
});
