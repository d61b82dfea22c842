/** The `RepairSite` of a real data directory, for `utl repair` and for a member that heals itself. */

import { join } from "node:path";
import { databaseBytes, withSpaceFor } from "../../datadir/copy-space.ts";
import { syncFiles } from "../../datadir/create-backend.ts";
import { databaseIn } from "../../datadir/etcd-guard-file.ts";
import { commitRepair, finishRepair } from "../../datadir/finish-repair.ts";
import { recordBump } from "../../datadir/history-state.ts";
import type { Inventory } from "../../datadir/inventory.ts";
import { names } from "../../datadir/layout.ts";
import type { LockedDataDir } from "../../datadir/offline/open-stopped.ts";
import { recordRepair } from "../../datadir/repair-records.ts";
import { restoreGuard } from "../../datadir/restore-guard.ts";
import {
  abandonSnapshotsAfter,
  findOwnSnapshot,
  moveSnapshot,
  type OwnSnapshot,
} from "../../datadir/stop-snapshot-file.ts";
import { noBytes } from "../../lib/bytes.ts";
import { rm } from "../../runtime/disk/claimed-files.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { CheckResult } from "../../storage/backend/backend.ts";
import { BackendCorruptError, fromNewDatabase } from "../../storage/backend/errors.ts";
import { openBackend } from "../../storage/backend/open.ts";
import type { CopyLimits } from "../../storage/backend/space.ts";
import { openCorruptionJournal } from "../../storage/backend/sqlite/check/corruption-journal.ts";
import { Salvage } from "../../storage/backend/sqlite/check/salvage.ts";
import { checkClosedStore } from "../../storage/backend/sqlite/check-closed-store.ts";
import { openWal } from "../../storage/wal/open.ts";
import { replaceWal } from "../../storage/wal/salvage.ts";
import { listSegments } from "../../storage/wal/segment-list.ts";
import { brokenSuffix, isReplacedSegment } from "../../storage/wal/segment-name.ts";
import type { Staging } from "./base-source.ts";
import type { RepairSite } from "./rebuild-member.ts";
import { closingAt, readingUntil } from "./until-aborted.ts";

/** They keep the new database's backend within the smallest memory limit. */
const memoryLimits = { cacheBytes: 1024 * 1024, writerCacheBytes: 2 * 1024 * 1024, importKeysMax: 32_768 };

/**
 * Runs `work` on the member's files, and then removes any new database that it has not installed. Once
 * `signal` has aborted, the site's reads and copies fail, so that it changes none of the old files.
 */
export async function withRepairSite<T>(
  { store, found }: LockedDataDir,
  work: (site: RepairSite) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  signal?.throwIfAborted();
  rejectCache(found);

  await nodeDisk.makeDir(found.log);
  const files = { disk: readingUntil(signal, nodeDisk), dir: found.log, clock: systemClock };
  const dir = join(found.stores, names.repairing);
  const dirs = { dataDir: found.dataDir, walDir: found.log };
  const { records } = await openCorruptionJournal(store);
  let check: Promise<CheckResult> | undefined;

  const site: RepairSite = {
    files,
    rejected: records.flatMap((record) => (record.event === "rejected" ? [record.index] : [])),
    openWal: (from) => openWal({ ...files, disk: nodeDisk, metadata: noBytes }, from),
    async openOld() {
      if (!found.databases[0]?.hasFile)
        throw new BackendCorruptError(store, "header", "the database is missing");
      return confirmRead(() => Salvage.open(store, signal));
    },
    checkOld: () => (check ??= checkClosedStore(store, signal)),
    async updateOld(lastIndex, work) {
      signal?.throwIfAborted();
      const backend = await openBackend({ kind: "sqlite", dir: store });

      // A member does not need that file. Its next start tries again, and reports a failure.
      await restoreGuard(found.member, { storeId: found.storeId, position: backend.position }).catch(
        () => {},
      );
      try {
        await abandonSnapshotsAfter(dirs, lastIndex);
        return await work(backend, (made) => recordBump(found.stores, made));
      } finally {
        await backend.close();
      }
    },
    stage: (build) => stage(found, dir, build, signal),

    async install({ report, bump, replacement, isAutomatic, lostNothing }) {
      if (bump !== undefined) await recordBump(found.stores, bump);
      // After a crash from here on, the next start completes the repair, and continues from the database if
      // the WAL is still the old one.
      await commitRepair(found, dir, report.recoveredIndex);
      const snapshot = await supersededSnapshot(found).catch(() => undefined);

      // The old entries must not reach a new member or a backup: without the corruption journal, rejected
      // entries would succeed there.
      const oldSegments = replacement ? await replaceWal(files, replacement) : [];
      const quarantine = await finishRepair(found);
      await nodeDisk.makeDir(quarantine);
      if (snapshot !== undefined) await moveSnapshot(snapshot, quarantine).catch(() => {});

      // On another file system, the segments stay where they are until the server removes them.
      const setAside = (path: string, name: string) =>
        nodeDisk.rename(path, join(quarantine, name)).catch(() => {});
      for (const [name, path] of oldSegments) await setAside(path, name);

      // Segments that were replaced earlier may have the only copy of the entries after a gap.
      const earlier = (await nodeDisk.list(found.log)).filter((name) => name.endsWith(brokenSuffix));
      for (const name of earlier) await setAside(join(found.log, name), name);

      // Without the record, the old files are merely kept. The repair has succeeded in any case.
      const hadReplacedWal = found.entries.some(({ name }) => isReplacedSegment(name));
      const record = { quarantine, isAutomatic, lostNothing: lostNothing && !hadReplacedWal };
      await recordRepair(found.stores, record).catch(() => {});
      return quarantine;
    },
  };
  return work(site).finally(() => remove(dir));
}

/**
 * Returns the member's snapshot if it has been set aside, and belongs with the files that this repair
 * replaces. One that is older than the WAL may be someone's only backup.
 */
async function supersededSnapshot(found: Inventory): Promise<OwnSnapshot | undefined> {
  const snapshot = await findOwnSnapshot({ dataDir: found.dataDir, walDir: found.log });
  if (snapshot === undefined || snapshot.path === databaseIn(found.member)) return undefined;

  const { segments } = await listSegments(nodeDisk, found.log);
  const { appliedIndex } = snapshot.position;
  const isOlderThanWal = appliedIndex + 1 < (segments[0]?.firstIndex ?? 0);
  return isOlderThanWal ? undefined : snapshot;
}

/** @throws Error if the data directory is the cache of a shared log. */
export function rejectCache({ isCache }: Inventory): void {
  if (!isCache) return;
  throw new Error(
    "the data directory is the cache of a shared log and needs no repair: remove it, and the member reloads its data from the log",
  );
}

const remove = (dir: string): Promise<void> => rm(dir, { recursive: true, force: true });

async function stage<T>(
  found: Inventory,
  dir: string,
  build: (staging: Staging) => Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T> {
  const buildWithin = async (limits: CopyLimits) => {
    const createPath = () => remove(dir).then(() => ({ dir, ...limits }));
    const createBackend = async () => {
      const backend = await openBackend({
        kind: "sqlite",
        ...(await createPath()),
        ...memoryLimits,
        sync: false,
        isBulkLoad: true,
      });
      return closingAt(signal, backend);
    };

    const result = await build({ createPath, createBackend });

    // The signal may have ended a compaction without an error.
    signal?.throwIfAborted();
    await syncFiles(dir);
    return result;
  };

  signal?.throwIfAborted();
  await remove(dir);
  const copy = { purpose: "repair the database", dir, bytes: databaseBytes(found), beside: found };
  return withSpaceFor(copy, buildWithin).catch((error: unknown) => {
    throw fromNewDatabase(error, dir);
  });
}
