/** Creates and locks the data directory, and opens its backend and its WAL. */

import { existsSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Config } from "../config/config.ts";
import { followMemoryBudget } from "../config/memory-budget.ts";
import { messageOf } from "../lib/caught.ts";
import { isNoSpaceError, writeTextFile } from "../lib/disk.ts";
import type { ClusterId, RaftIndex, Term } from "../lib/ids.ts";
import type { LogFields, Logger } from "../lib/logger.ts";
import { LostDataError } from "../lib/lost-data-error.ts";
import { whileWorking } from "../lib/service-status.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import type { DirClaim } from "../runtime/disk/dir-claim.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { walActivity } from "../runtime/disk/wal-activity.ts";
import { type DirLock, lockDir } from "../runtime/files/dir-lock.ts";
import { exists } from "../runtime/files/exists.ts";
import { temporaryPath } from "../runtime/files/temporary-path.ts";
import { systemMemory } from "../runtime/memory/system-memory.ts";
import { sqliteDriver } from "../runtime/sqlite/sqlite-driver.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { DiskSpaceMonitor } from "../state/persistence/disk-space-monitor.ts";
import { type BackendPair, MemoryBackendPair } from "../state/snapshot/backend-pair.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { openBackend } from "../storage/backend/open.ts";
import { MemoryWal } from "../storage/wal/memory-wal.ts";
import { type OpenedWal, openWal, walExists } from "../storage/wal/open.ts";
import type { WalOptions } from "../storage/wal/wal.ts";
import { ensureAccessibleDir, ensureDataDir } from "./data-access.ts";
import { dataDisksOf } from "./data-disks.ts";
import { occupantOf, walDirIn, writeEtcdGuardFile } from "./etcd-guard-file.ts";
import { openBackendPair } from "./file-backend-pair.ts";
import { type Inventory, takeLockedInventory } from "./inventory.ts";
import { type DataPaths, dirsOf, type MemberDirs, memberDirOf, names, storesDirIn } from "./layout.ts";
import type { MemoryVolume } from "./memory-volume.ts";
import { planStart, type StartStep, walUserOf } from "./plan-start.ts";
import { restoreGuard } from "./restore-guard.ts";
import { convertToRaft, writeMarker } from "./shared-log-marker.ts";
import { abandonAutomaticRestore, finishPublishedOperation, rejectIncomplete } from "./staging.ts";
import { abandonSnapshotsAfter, findOwnSnapshot } from "./stop-snapshot-file.ts";
import { bindWal, claimDirs, lockWalDir } from "./wal-binding.ts";
import type { WhileChecking } from "./watch-check.ts";

export interface DataDir {
  readonly stores: BackendPair;
  /** Monitors free space on the disks that hold the data directory and the WAL. */
  readonly diskMonitor: DiskSpaceMonitor;
  /** `member` in the data directory. Undefined with `--storage-backend memory`. */
  readonly memberDir: string | undefined;
  /** Holds the small files that describe the data. Undefined with `--storage-backend memory`. */
  readonly storesDir: string | undefined;
  /** Whether the WAL directory had a WAL, or the ID of one, when the data directory was opened. */
  readonly hasWal: boolean;
  /** Set if `member/snap/db` may still have an old snapshot: why the guard could not replace that. */
  readonly guardFailure?: string | undefined;
  /** Whether `--force-new-cluster` acts at this start. */
  readonly isForced: boolean;
  /** The WAL directory. Undefined with `--storage-backend memory`. */
  readonly walDir: string | undefined;
  /** Holds snapshots while they are being received from peers. */
  readonly snapshotDir: string;
  /** Holds self-signed certificates. */
  readonly fixturesDir: string;
  /** Receives the generated root password. */
  readonly passwordFile: string;
  /**
   * Opens or creates the WAL, binds it to this data directory, and reads the entries after `from`. The caller
   * must close the WAL before the data directory.
   * @throws the errors of `openWal` in storage/wal/open.ts.
   */
  openWal(options: Pick<WalOptions, "metadata" | "onSync">, from: RaftIndex): Promise<OpenedWal>;
  /**
   * Resolves if a directory has been moved, deleted or replaced since it was opened. The member must then
   * exit.
   */
  readonly replaced: Promise<Error>;
  /**
   * Closes the stores if they are still open, and releases the locks.
   * @throws DirReplacedError afterwards, if that applies.
   */
  close(): Promise<void>;
}

export interface OpenDataOptions {
  readonly volume?: MemoryVolume | undefined;
  readonly cacheOf?: ClusterId;
  /** Ends a check of the database. Opening then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** Wraps each check of the database, also that of `stores.checkCurrent`. It is not called without one. */
  readonly whileChecking?: WhileChecking | undefined;
  /** @see SqliteBackendOptions.boot */
  readonly boot?: string | undefined;
}

/**
 * Creates, locks and opens the data directory, importing it first if etcd wrote it. Nothing is left open on
 * failure. With `--storage-backend memory`, the data is kept in `volume` if there is one. With
 * `--shared-log`, a new directory is marked as a cache of the cluster `cacheOf`.
 * @throws Error if the directory is unmounted, inaccessible, in use or incomplete, or if the WAL belongs to
 *   another data directory.
 */
export async function openData(
  config: Config,
  logger: Logger,
  options: OpenDataOptions = {},
): Promise<DataDir> {
  if (config.storageBackend === "memory") return openInMemory(logger, options.volume);
  return openLocked(config, logger, await lockDataDir(config, logger), options);
}

/** Like `openData`, but resolves with undefined, and creates no database, if the directory has no data. */
export async function openExistingData(
  config: Config,
  logger: Logger,
  options: OpenDataOptions = {},
): Promise<DataDir | undefined> {
  if (config.storageBackend === "memory") return undefined;

  const locked = await lockDataDir(config, logger);
  if (locked.step.action === "create") {
    locked.release();
    return undefined;
  }

  const data = await openLocked(config, logger, locked, options);
  // A first start may have ended before it created the WAL.
  if (data.hasWal || data.stores.current.position.appliedIndex > 0) return data;
  await data.close();
  return undefined;
}

/** Takes ownership of the locks. */
async function openLocked(
  config: Config,
  logger: Logger,
  { found: paths, step, claim, lockWal, release }: LockedDir,
  openOptions: OpenDataOptions,
): Promise<DataDir> {
  const { cacheOf } = openOptions;
  const { dataDir: dir, member: memberDir, stores: storesDir, isCache } = paths;
  const isForced = step.action === "open" && step.isForced;
  let started: DiskSpaceMonitor | undefined;
  try {
    // The setting applies only to the data that it first finds.
    if (config.forceNewCluster && step.action === "create") await recordForcedStart(storesDir, "forced");
    if (isForced && !config.forceNewCluster) {
      logger.warn("forcing a new cluster, as `etclite utl keep-data` or an interrupted start has requested", {
        "to-start-without-force-new-cluster": `delete ${join(storesDir, names.forcing)}`,
      });
    }

    // Launchers such as k0s omit the flags for joining once the guard exists. After a failed join, they would
    // start a second cluster, so a directory without data gets the guard only with its WAL.
    const hasLog = hasWalOrSharedLog(paths, openOptions);
    if (hasLog) await createGuardOrWarn(memberDir, logger);
    if (cacheOf !== undefined && !isCache) await writeMarker(storesDir, { clusterId: cacheOf });
    if (cacheOf !== undefined) await markAsMember(memberDir);

    await removeKilledCopies(storesDir);

    const disks = await dataDisksOf(paths);
    const growsReserve = config.library !== undefined;
    const diskMonitor = new DiskSpaceMonitor(systemClock, logger.at("datadir"), disks, { growsReserve });
    started = diskMonitor;
    await diskMonitor.start();

    const stores = await whileWorking(logger, "opening the database", () =>
      openStores(config, storesDir, disks[0]!.reserveBytes, logger, openOptions),
    );
    const guardFailure = await restoreGuardOrWarn(paths, stores.current, logger);
    const hasOnlyDatabase = !hasLog && stores.current.position.appliedIndex > 0;
    if (hasOnlyDatabase) await createGuardOrWarn(memberDir, logger);

    if (isCache && config.sharedLog === "") {
      await convertToRaft(paths, config, stores.current).catch(async (error) => {
        await closeStores(stores);
        throw error;
      });
    }

    return {
      stores,
      diskMonitor,
      memberDir,
      storesDir,
      hasWal: paths.isBound || (await walExists(paths.log)),
      guardFailure,
      isForced,
      walDir: paths.log,
      snapshotDir: join(storesDir, names.snapshots),
      fixturesDir: join(dir, names.fixtures),
      passwordFile: join(dir, names.rootPassword),
      async openWal(options, from) {
        const walOptions: Parameters<typeof openWal>[0] = {
          ...options,
          dir: paths.log,
          sync: !config.unsafeNoFsync,
          onSync: (seconds) => {
            walActivity.recordSync();
            options.onSync?.(seconds);
          },
          onWarning: (message, fields) => logger.at("wal").warn(message, fields as LogFields),
          whenFull: (error) => diskMonitor.whenFull(error),
        };
        await lockWal();
        if (paths.log !== walDirIn(memberDir)) await markAsMember(memberDir);
        const opened = await whileWorking(logger, "reading the WAL", () => openWal(walOptions, from));
        if (!hasLog) await createGuardOrWarn(memberDir, logger);
        try {
          await bindOrWarn(paths, walUserOf(config), logger);
          const lastIndex = Math.max(opened.contents.lastIndex, stores.current.position.appliedIndex);
          await abandonSnapshotsAfter({ dataDir: dir, walDir: paths.log }, lastIndex);
        } catch (error) {
          await opened.wal.close();
          throw error;
        }
        return opened;
      },
      replaced: claim.replaced,
      close() {
        diskMonitor.stop();
        return closeStores(stores)
          .finally(() => claim.check())
          .finally(release);
      },
    };
  } catch (error) {
    started?.stop();
    release();
    throw error;
  }
}

/** The copy of a killed repair or stop may take the space that writes, or the next repair, need. */
async function removeKilledCopies(storesDir: string): Promise<void> {
  for (const name of [names.repairing, names.stopSnapshot])
    await rm(join(storesDir, name), { recursive: true, force: true }).catch(() => {});
}

const hasWalOrSharedLog = ({ hasWal, isCache }: Inventory, { cacheOf }: OpenDataOptions): boolean =>
  hasWal || isCache || cacheOf !== undefined;

function openStores(
  config: Config,
  dir: string,
  reserveBytes: number,
  logger: Logger,
  options: OpenDataOptions,
): Promise<BackendPair> {
  const systemBytes = () => systemMemory().bytes;
  const memory = followMemoryBudget(config, systemBytes);
  return openBackendPair(dir, (storeDir, isBulkLoad, isSuspect = false) =>
    openBackend({
      kind: "sqlite",
      dir: storeDir,
      cacheBytes: () => memory().readerCacheBytes,
      writerCacheBytes: () => memory().writerCacheBytes,
      backlogBytes: () => memory().overlayBytes / 8,
      importKeysMax: memory().importKeysMax,
      clock: systemClock,
      warmBytesMax: () => systemBytes() / 2,
      // SQLite's WAL must be checkpointable into the space that releasing the disk reserve frees. One
      // that is still growing exceeds the entire database.
      walBytesMax: reserveBytes / 2,
      quotaBytes: config.quotaBackendBytes > 0 ? config.quotaBackendBytes : undefined,
      sync: !config.unsafeNoFsync,
      isBulkLoad,
      isSuspect,
      checksAfterReboot: true,
      boot: options.boot,
      watchCheck: async (check) => {
        const { watchCheck } = await import("./watch-check.ts");
        return watchCheck(check, { ...options, logger: logger.at("datadir"), clock: systemClock });
      },
      isUnreferenced: config.library !== undefined,
      logger: logger.at("datadir"),
    }),
  );
}

async function openInMemory(logger: Logger, volume: MemoryVolume | undefined): Promise<DataDir> {
  logger.warn("data is not persisted: with --storage-backend memory all data is lost when the server stops");
  const { MemoryBackend } = await import("../storage/backend/memory/memory-backend.ts");
  // Created by the first component that needs it, so that a server which needs no file starts without a
  // writable directory.
  const snapshotDir = await temporaryPath("etclite-");
  const stores = volume?.openStores() ?? new MemoryBackendPair(() => new MemoryBackend());
  const nothing = { hardState: undefined, snapshot: undefined, entries: [] };
  return {
    stores,
    diskMonitor: new DiskSpaceMonitor(systemClock, logger, []),
    memberDir: undefined,
    storesDir: undefined,
    hasWal: volume?.hasWal ?? false,
    isForced: false,
    walDir: undefined,
    snapshotDir,
    fixturesDir: join(snapshotDir, names.fixtures),
    passwordFile: join(snapshotDir, names.rootPassword),
    openWal: async ({ metadata }, from) =>
      volume?.openWal(metadata, from) ?? {
        wal: new MemoryWal(systemClock),
        contents: { ...nothing, metadata, lastIndex: 0 as RaftIndex, lastTerm: 0 as Term, created: true },
      },
    replaced: new Promise(() => {}),
    close: () => closeStores(stores).finally(() => removeIfCreated(snapshotDir)),
  };
}

/** On a read-only file system, Bun's `rm` fails even for a missing path. */
function removeIfCreated(dir: string): void {
  if (existsSync(dir)) rmSync(dir, { recursive: true, force: true });
}

const closeStores = (stores: BackendPair): Promise<void> =>
  stores.close().finally(() => stores.current.close());

interface LockedDir extends DirLock {
  readonly found: Inventory;
  readonly step: Extract<StartStep, { action: "create" | "open" }>;
  readonly claim: DirClaim;
  /** Creates and locks the WAL directory, unless it is locked already. `release` also releases that lock. */
  lockWal(): Promise<void>;
}

/**
 * Creates and locks the data and WAL directories, and performs the steps of `planStart` until they can be
 * opened.
 */
async function lockDataDir(config: Config, logger: Logger): Promise<LockedDir> {
  const dirs = dirsOf(config);
  const member = memberDirOf(dirs.dataDir);
  await ensureDataDir(config, logger);
  await finishPublishedOperation(dirs.dataDir);

  // The operation could not be repeated after `member` has been created or locked.
  await rejectIncomplete(dirs.dataDir, "automatic restore");
  await ensureAccessibleDir("member", member, logger);

  const isEmbedded = config.library !== undefined;
  const lock = await lockDir(member, { isEmbedded, onTaken: () => claim.forfeit(member) });
  const claim: DirClaim = claimDirs(dirs);
  let walLock: DirLock | undefined;
  const release = () => {
    claim.release();
    walLock?.release();
    lock.release();
  };
  const lockWal = async (log: string) => {
    if (walLock !== undefined) return;

    await nodeDisk.makeDir(log);
    walLock = await lockWalDir(log, member, { isWatched: isEmbedded, onTaken: () => claim.forfeit(log) });
    claim.pin(log);
  };

  try {
    // Without a lock on the database, only this file keeps a second server out.
    const { canBeExclusive } = await sqliteDriver();
    if (!canBeExclusive) claim.pin(join(member, names.lock));

    await reviewForcedMarker(storesDirIn(member), config, logger);

    for (;;) {
      const found = await takeLockedInventory(dirs);
      const step = planStart(found, config);

      if (walLock === undefined && needsWalLock(step, found)) {
        // Until the WAL directory is locked, another server may change it, so the step is planned again.
        await lockWal(found.log);
        continue;
      }

      if (needsStoresDir(step)) await nodeDisk.makeDir(found.stores);
      if (step.action === "open" || step.action === "create") {
        claim.pin(found.stores);
        return { found, step, claim, lockWal: () => lockWal(found.log), release };
      }
      await performStep(step, found, dirs, logger);
    }
  } catch (error) {
    release();
    throw error;
  }
}

/**
 * With `auto`, a member writes its bootstrap record there before it has a database, also if it has lost one.
 */
function needsStoresDir(step: StartStep): boolean {
  if (step.action === "refuse") return step.error instanceof LostDataError;
  return step.action === "open" || step.action === "create";
}

function needsWalLock({ action }: StartStep, found: Inventory): boolean {
  // These steps take their own locks, and an import may choose another WAL directory.
  if (action === "discard restore" || action === "convert") return false;

  // Scripts take `member/wal` as proof that the member has bootstrapped or joined, so it appears only with
  // the WAL, as in etcd.
  const isDefaultDir = found.log === walDirIn(found.member);
  if (action === "create" && isDefaultDir) return found.entries.some(({ path }) => path === found.log);

  // A start that is rejected must not create a WAL directory.
  return action !== "refuse" || found.hasWal;
}

/** The code of the rare steps is loaded on demand. */
async function performStep(
  step: Exclude<StartStep, LockedDir["step"]>,
  found: Inventory,
  dirs: MemberDirs,
  logger: Logger,
): Promise<void> {
  switch (step.action) {
    case "refuse":
      throw step.error;
    case "discard restore":
      return abandonAutomaticRestore(dirs);
    case "convert":
      return importEtcdData(dirs, logger);
    case "finish repair": {
      const { finishRepair } = await import("./finish-repair.ts");
      await finishRepair(found);
      return;
    }
    case "set aside": {
      const { setAside } = await import("./set-aside.ts");
      const moved = await setAside(step.entries);
      logger.at("datadir").warn("moved files aside", { reason: step.reason, dirs: moved });
    }
  }
}

/**
 * Durably records that a forced start has begun or is complete. The files are empty, so that they cannot
 * become corrupt.
 */
export async function recordForcedStart(storesDir: string, state: "forcing" | "forced"): Promise<void> {
  await writeTextFile(nodeDisk, join(storesDir, names[state]), "");
  if (state === "forced") await rm(join(storesDir, names.forcing), { force: true });
  await nodeDisk.syncDir(storesDir);
}

/**
 * `--force-new-cluster` can act again after a start without it, even a refused one, whose message may advise
 * the setting.
 */
async function reviewForcedMarker(
  storesDir: string,
  { forceNewCluster }: Config,
  logger: Logger,
): Promise<void> {
  const marker = join(storesDir, names.forced);
  if (!(await exists(marker))) return;
  if (!forceNewCluster) return rm(marker);
  logger.at("datadir").warn("ignoring --force-new-cluster, which may be left over from an earlier recovery", {
    action: `remove the setting; to force a new cluster again, delete ${marker} and restart`,
  });
}

/**
 * A member whose disk is full must still start, so that an operator can compact it. The next start binds its
 * WAL.
 */
async function bindOrWarn(paths: DataPaths, user: string, logger: Logger): Promise<void> {
  await bindWal(paths, user).catch((error: unknown) => {
    if (!isNoSpaceError(error)) throw error;
    logger.at("datadir").warn("failed to bind the WAL to the data directory", { error: error.message });
  });
}

/**
 * Imports a data directory written by etcd. That code is rarely needed and is loaded on demand.
 */
async function importEtcdData({ dataDir: dir, walDir }: MemberDirs, logger: Logger): Promise<void> {
  const member = memberDirOf(dir);
  const { importInPlace } = await import("./etcd/import-in-place.ts");

  // Two copies of a data directory must not import into one WAL directory at the same time.
  const hasWalDir = walDir !== undefined && (await exists(walDir));
  const lock = hasWalDir ? await lockWalDir(walDir, member) : undefined;
  try {
    await whileWorking(logger, "importing the data of etcd", () =>
      importInPlace(dir, walDir, logger.at("datadir")),
    );
  } finally {
    lock?.release();
  }
}

/**
 * Creates `member/wal`, which scripts test for, also if the WAL is elsewhere or in a shared log. The server
 * does not need it then.
 */
const markAsMember = (member: string): Promise<void> => nodeDisk.makeDir(walDirIn(member)).catch(() => {});

/**
 * Only warns on failure: the server must start on a full disk so that an operator can compact and defragment.
 */
async function createGuardOrWarn(member: string, logger: Logger): Promise<void> {
  const create = async () => {
    // Only `restoreGuard` may replace a file that can have data.
    const occupant = await occupantOf(member);
    if (occupant === "none" || occupant === "guard") await writeEtcdGuardFile(member);
  };
  await create().catch((error: Error) =>
    logger
      .at("datadir")
      .warn("failed to create the guard that stops etcd from starting on this data directory", {
        "member-dir": member,
        error: error.message,
      }),
  );
}

/** Returns the reason of a failure, which must not keep the member from its data. */
async function restoreGuardOrWarn(
  { dataDir, member, log, storeId }: Inventory,
  { position, checkAtOpen }: Backend,
  logger: Logger,
): Promise<string | undefined> {
  const isCorrupt = checkAtOpen?.kind === "unreadable";
  try {
    const dir = await restoreGuard(member, isCorrupt ? undefined : { storeId, position });
    if (dir === undefined) return undefined;

    const own = await findOwnSnapshot({ dataDir, walDir: log }).catch(() => undefined);
    const isOwn = own !== undefined && dirname(own.path) === dir;
    if (isOwn && (isCorrupt || own.position.appliedIndex > position.appliedIndex)) {
      const state = isCorrupt ? "is corrupt" : "lacks some of its writes";
      logger.at("datadir").warn(`kept the snapshot of the last stop, because the database ${state}`, {
        path: own.path,
        action: "keep it until `etclite ctl status` lists no problem: a single member may need its keys",
      });
      return undefined;
    }

    logger.at("datadir").warn("moved member/snap/db aside, because it does not match the database", {
      dir,
      action: "if it is a backup, restore it with `etclite utl snapshot restore`; otherwise delete it",
    });
    return undefined;
  } catch (error) {
    logger
      .at("datadir")
      .error("failed to replace member/snap/db with the guard", { error: messageOf(error) });
    return messageOf(error);
  }
}
