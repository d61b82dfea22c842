/**
 * Writes a snapshot into `member/snap/db` at a clean stop. etcd's and Kubernetes' guides allow a copy of that
 * file as a backup, and a repair can use it as a base. See datadir/DESIGN.md.
 */
import { join } from "node:path";
import { contentBytes, snapshotContent } from "../backup/writer/snapshot-content.ts";
import { type FreeBytes, freeOnDisk } from "../datadir/copy-space.ts";
import { databaseIn, snapDirIn } from "../datadir/etcd-guard-file.ts";
import { names } from "../datadir/layout.ts";
import { restoreGuard } from "../datadir/restore-guard.ts";
import { stopSnapshotHeader } from "../datadir/stop-snapshot-header.ts";
import { readBinding } from "../datadir/wal-binding.ts";
import { abortable } from "../lib/aborted.ts";
import { messageOf } from "../lib/caught.ts";
import type { Clock } from "../lib/clock.ts";
import type { DiskFile } from "../lib/disk.ts";
import { formatGoDuration } from "../lib/go-duration.ts";
import { humanBytes } from "../lib/human-bytes.ts";
import type { Logger } from "../lib/logger.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { diskSpace } from "../runtime/disk/disk-space.ts";
import { fileSystemOf } from "../runtime/disk/file-system.ts";
import { anonymousBytes } from "../runtime/memory/anonymous-memory.ts";
import { systemMemory } from "../runtime/memory/system-memory.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { CooperativeScheduler } from "../state/cooperative-scheduler.ts";
import { type DatabaseSnapshot, SnapshotFactory } from "../state/snapshot/database-snapshot.ts";
import { type Backend, storedAlarm } from "../storage/backend/backend.ts";
import { bytesForRepair, spaceToRun } from "../storage/backend/space.ts";
import { type ClosedStore, readClosedStore } from "../storage/backend/sqlite/read-closed-store.ts";
import { StopDeadline } from "./stop-deadline.ts";

export interface StopSnapshotLimits {
  /** The time after which the stop continues without a snapshot. */
  readonly timeoutMs: number;
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  /** A larger database would only waste that time. */
  readonly databaseBytesMax: number;
  readonly freeBytes: FreeBytes;
  /** Returns the memory of the cgroup or the host, in bytes. */
  readonly memoryBytes: () => number;
}

/** By default, Docker Engine kills a container 10 s after it has asked it to stop. */
const defaultLimits: StopSnapshotLimits = {
  timeoutMs: 5000,
  clock: systemClock,
  databaseBytesMax: 256 * 1024 * 1024,
  freeBytes: freeOnDisk,
  memoryBytes: () => systemMemory().bytes,
};

/** A sync cannot be cancelled, and the process cannot exit during one, so each must be short. */
const syncBytes = 4 * 1024 * 1024;

export interface StoppedMember {
  /** It is closed, so that a kill during the snapshot does not count as a crash. */
  readonly backend: Pick<Backend, "sizes" | "checkAtOpen" | "corruptionJournal">;
  /** The path of its database. */
  readonly databaseFile: string;
  /** Whether it has every entry that the member has applied, also before its last start. */
  readonly isComplete: boolean;
  /** Hexadecimal. */
  readonly memberId: string;
  readonly memberDir: string;
  readonly storesDir: string;
  readonly walDir: string;
  readonly logger: Logger;
}

/**
 * Never rejects. Without a snapshot, the guard stays, and the log has the reason. The caller must hold the
 * lock on the data directory, or another server could change the data before the file has its name.
 */
export async function saveStopSnapshot(
  member: StoppedMember,
  overrides: Partial<StopSnapshotLimits> = {},
): Promise<void> {
  const limits = { ...defaultLimits, ...overrides };
  const { memberDir, storesDir, logger } = member;
  const path = databaseIn(memberDir);
  const tempPath = join(storesDir, names.stopSnapshot);

  const startMs = systemClock.monotonicMs();
  const deadline = new StopDeadline(limits.clock, limits.timeoutMs);

  const save = async (store: ClosedStore) => {
    const bytes = await abortable(writeSnapshot(member, store, limits, deadline), deadline.signal);

    // Someone may have put a file of their own there since the start.
    await restoreGuard(memberDir);
    await nodeDisk.rename(tempPath, path);
    await nodeDisk.syncDir(snapDirIn(memberDir));
    return bytes;
  };

  try {
    requireSuitable(member, limits);
    const bytes = await readClosedStore(member.databaseFile, save);

    const took = formatGoDuration(systemClock.monotonicMs() - startMs);
    logger.info("saved a snapshot of the stopped member", { path, size: humanBytes(bytes), took });
  } catch (error) {
    logger.warn("saved no snapshot of the stopped member, so a copy of member/snap/db has no data", {
      path,
      reason: messageOf(error),
      remedy: "copy the complete data directory, or use `etcdctl snapshot save` while the member runs",
    });
    // The next start tries again.
    await rm(tempPath, { force: true }).catch(() => {});
  } finally {
    deadline.cancel();
  }
}

function requireSuitable({ backend, isComplete }: StoppedMember, limits: StopSnapshotLimits): void {
  if (!isComplete) throw new Error("the database lacks entries of the log");

  // A corrupt page can hide a stale one. The snapshot would give such rows a valid checksum.
  const hasAlarm = storedAlarm(backend.corruptionJournal?.records ?? []) !== undefined;
  if (hasAlarm || backend.checkAtOpen?.kind === "unreadable") throw new Error("the database is corrupt");

  const { inUseBytes } = backend.sizes();
  if (inUseBytes > limits.databaseBytesMax) {
    const limit = humanBytes(limits.databaseBytesMax);
    throw new Error(`the database has ${humanBytes(inUseBytes)}, and more than ${limit} would take too long`);
  }
}

/** Writes and syncs the temporary file, and returns its size. */
async function writeSnapshot(
  member: StoppedMember,
  store: ClosedStore,
  limits: StopSnapshotLimits,
  deadline: StopDeadline,
): Promise<number> {
  const { backend, storesDir, walDir } = member;
  const { signal } = deadline;

  const scheduler = new CooperativeScheduler(systemClock);
  const runSteps = scheduler.run.bind(scheduler);
  const holdNothing = async () => () => {};
  const snapshot = await new SnapshotFactory({
    backend: store,
    runSteps,
    holdWrites: holdNothing,
    holdCompaction: holdNothing,
    monotonicMs: () => systemClock.monotonicMs(),
  }).open({ isCancelled: () => signal.aborted, onAborted() {} });

  try {
    await requireSpace(storesDir, spaceNeeded(snapshot, bytesForRepair(backend)), limits);

    const { storeId } = await readBinding({ stores: storesDir, log: walDir });
    const header = stopSnapshotHeader(member.memberId, { storeId, position: snapshot.position });

    signal.throwIfAborted();
    deadline.startWriting();
    const onProgress = (bytes: number) =>
      deadline.recordProgress(bytes, header.length + contentBytes(snapshot));

    const file = await nodeDisk.open(join(storesDir, names.stopSnapshot), "create");
    const content = snapshotContent({ runSteps }, snapshot, signal);
    return await writeSynced(file, header, content, onProgress).finally(() => file.close());
  } finally {
    snapshot.close();
  }
}

/** The next start may have to repair the database, so the snapshot must not take the space for that. */
function spaceNeeded(snapshot: DatabaseSnapshot, databaseBytes: number): number {
  const bytes = contentBytes(snapshot);
  return bytes + Math.max(bytes, spaceToRun(databaseBytes));
}

async function requireSpace(dir: string, neededBytes: number, limits: StopSnapshotLimits): Promise<void> {
  const needed = humanBytes(neededBytes);
  const freeBytes = await limits.freeBytes(dir);
  if (freeBytes < neededBytes) {
    throw new Error(`it needs ${needed} of free disk space, and ${humanBytes(freeBytes)} are free`);
  }
  if ((await fileSystemOf(dir)) !== "memory") return;

  // The files of a tmpfs count against the memory limit, which may be reached before it is full.
  const space = await diskSpace(dir);
  const fileBytes = space === undefined ? 0 : space.totalBytes - space.availableBytes;
  const freeMemoryBytes = Math.max(0, limits.memoryBytes() - fileBytes - anonymousBytes());
  if (freeMemoryBytes >= neededBytes) return;

  throw new Error(
    `it needs ${needed} of memory on this tmpfs, whose files take ${humanBytes(fileBytes)}, ` +
      `and the memory limit leaves ${humanBytes(freeMemoryBytes)}`,
  );
}

async function writeSynced(
  file: DiskFile,
  header: Uint8Array,
  content: AsyncIterable<Uint8Array>,
  onProgress: (writtenBytes: number) => void,
): Promise<number> {
  await file.write(header, 0);
  let written = header.length;
  let synced = 0;

  for await (const chunk of content) {
    await file.write(chunk, written);
    written += chunk.length;
    onProgress(written);
    if (written - synced < syncBytes) continue;

    await file.sync();
    synced = written;
  }
  await file.sync();
  return written;
}
