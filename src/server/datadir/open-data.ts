/** Creates and locks the data directory, and opens its backend and its WAL. */

import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { Config } from "../../config/config.ts";
import { memoryBudget } from "../../config/memory-budget.ts";
import type { ClusterId, RaftIndex, Term } from "../../lib/ids.ts";
import type { LogFields, Logger } from "../../lib/logger.ts";
import { type DirLock, lockDir } from "../../lib/runtime/dir-lock.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { exists } from "../../lib/runtime/exists.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import { systemMemory } from "../../lib/runtime/system-memory.ts";
import { type BackendPair, MemoryBackendPair } from "../../state/snapshot/backend-pair.ts";
import { DiskSpaceMonitor } from "../../state/store/disk-space-monitor.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { MemoryWal } from "../../storage/wal/memory-wal.ts";
import { type OpenedWal, openWal, walExists } from "../../storage/wal/open.ts";
import type { WalOptions } from "../../storage/wal/wal.ts";
import { ensureAccessibleDir } from "./data-access.ts";
import { dataDisksOf } from "./data-disks.ts";
import { type DataPaths, resolveDataPaths } from "./data-paths.ts";
import { databaseIn, isBeingAdopted, isEtcdMember, writeEtcdGuardFile } from "./etcd-guard-file.ts";
import { openBackendPair } from "./file-backend-pair.ts";
import type { MemoryVolume } from "./memory-volume.ts";
import { checkLogKind, convertToRaft, writeMarker } from "./shared-log-marker.ts";
import { abandonAutomaticRestore, rejectIncomplete } from "./staging.ts";
import { bindWal, isWalBound, lockWalDir, unbindWal, verifyWalBinding } from "./wal-binding.ts";

export interface DataDir {
  readonly stores: BackendPair;
  /** Monitors free space on the disks that hold the data directory and the WAL. */
  readonly diskMonitor: DiskSpaceMonitor;
  /** `member` in the data directory. Undefined with `--storage-backend memory`. */
  readonly memberDir: string | undefined;
  /** Whether the WAL directory had a WAL, or the ID of one, when the data directory was opened. */
  readonly hasWal: boolean;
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
  /** Closes the stores if they are still open, and releases the locks. */
  close(): Promise<void>;
}

export interface OpenDataOptions {
  readonly volume?: MemoryVolume | undefined;
  readonly cacheOf?: ClusterId;
}

/** Whether no member has ever run on the data directory. */
export const isEmptyData = ({ stores, hasWal }: Pick<DataDir, "stores" | "hasWal">): boolean =>
  !hasWal && stores.current.position.appliedIndex === 0;

const passwordName = "root-password";

/**
 * Creates, locks and opens the data directory, converting it first if etcd wrote it. Nothing is left open on
 * failure. With `--storage-backend memory`, the data is kept in `volume` if there is one. With `--shared-log`, a new
 * directory is marked as a cache of the cluster `cacheOf`.
 * @throws Error if the directory is inaccessible, in use or incomplete, or if the WAL belongs to another data
 *   directory.
 */
export async function openData(
  config: Config,
  logger: Logger,
  { volume, cacheOf }: OpenDataOptions = {},
): Promise<DataDir> {
  if (config.storageBackend === "memory") return openInMemory(logger, volume);
  const dir = resolve(config.dataDir);
  const walDir = config.walDir === "" ? undefined : resolve(config.walDir);
  // Identifies the WAL's user: names are not unique across clusters, nor paths across containers.
  const identity = JSON.stringify([config.name, config.initialClusterToken, dir]);
  const user = `${createHash("sha256").update(identity).digest("hex")}\n`;
  const marker = await checkLogKind(config);
  const { paths, release } = await lockDataDir(dir, walDir, user, config.forceNewCluster, logger);
  let started: DiskSpaceMonitor | undefined;
  try {
    const memberDir = join(dir, "member");
    await writeGuardFileOrWarn(memberDir, logger);
    if (cacheOf !== undefined && !marker) await writeMarker(memberDir, { clusterId: cacheOf });
    await nodeDisk.makeDir(paths.stores);
    const disks = await dataDisksOf(paths);
    const diskMonitor = new DiskSpaceMonitor(systemClock, logger.at("datadir"), disks);
    started = diskMonitor;
    await diskMonitor.start();
    const stores = await openStores(config, paths.stores, disks[0]!.reserveBytes, logger);
    if (marker && config.sharedLog === "") {
      await convertToRaft({ memberDir, walDir: paths.log }, config, stores.current).catch(async (error) => {
        await closeStores(stores);
        throw error;
      });
    }
    return {
      stores,
      diskMonitor,
      memberDir,
      hasWal: (await walExists(paths.log)) || (await isWalBound(paths)),
      walDir: paths.log,
      snapshotDir: join(paths.stores, "snapshots"),
      fixturesDir: join(dir, "fixtures"),
      passwordFile: join(dir, passwordName),
      async openWal(options, from) {
        const opened = await openWal(
          {
            ...options,
            dir: paths.log,
            sync: !config.unsafeNoFsync,
            onWarning: (message, fields) => logger.at("wal").warn(message, fields as LogFields),
            whenFull: (error) => diskMonitor.whenFull(error),
          },
          from,
        );
        await bindOrWarn(paths, user, logger).catch(async (error) => {
          await opened.wal.close();
          throw error;
        });
        return opened;
      },
      close() {
        diskMonitor.stop();
        return closeStores(stores).finally(release);
      },
    };
  } catch (error) {
    started?.stop();
    release();
    throw error;
  }
}

function openStores(config: Config, dir: string, reserveBytes: number, logger: Logger): Promise<BackendPair> {
  const { readerCacheBytes, writerCacheBytes } = memoryBudget(config, systemMemory().bytes);
  return openBackendPair(dir, (storeDir, isBulkLoad) =>
    openBackend({
      kind: "sqlite",
      dir: storeDir,
      cacheBytes: readerCacheBytes,
      writerCacheBytes,
      // SQLite's WAL must be checkpointable into the space that releasing the disk reserve frees.
      walBytesMax: reserveBytes / 2,
      quotaBytes: config.quotaBackendBytes > 0 ? config.quotaBackendBytes : undefined,
      sync: !config.unsafeNoFsync,
      isBulkLoad,
      logger: logger.at("datadir"),
    }),
  );
}

async function openInMemory(logger: Logger, volume: MemoryVolume | undefined): Promise<DataDir> {
  logger.warn("data is not persisted: with --storage-backend memory all data is lost when the server stops");
  const { MemoryBackend } = await import("../../storage/backend/memory/memory-backend.ts");
  const snapshotDir = await mkdtemp(join(tmpdir(), "etclite-"));
  const stores = volume?.openStores() ?? new MemoryBackendPair(() => new MemoryBackend());
  const nothing = { hardState: undefined, snapshot: undefined, entries: [] };
  return {
    stores,
    diskMonitor: new DiskSpaceMonitor(systemClock, logger, []),
    memberDir: undefined,
    hasWal: volume?.hasWal ?? false,
    walDir: undefined,
    snapshotDir,
    fixturesDir: join(snapshotDir, "fixtures"),
    passwordFile: join(snapshotDir, passwordName),
    openWal: async ({ metadata }, from) =>
      volume?.openWal(metadata, from) ?? {
        wal: new MemoryWal(systemClock),
        contents: { ...nothing, metadata, lastIndex: 0 as RaftIndex, lastTerm: 0 as Term, created: true },
      },
    close: () => closeStores(stores).finally(() => rmSync(snapshotDir, { recursive: true, force: true })),
  };
}

const closeStores = (stores: BackendPair): Promise<void> =>
  stores.close().finally(() => stores.current.close());

/** Creates and locks the data and WAL directories. Rejects if they are in use, incomplete, or do not belong together. */
async function lockDataDir(
  dir: string,
  walDir: string | undefined,
  user: string,
  acceptsMissingWal: boolean,
  logger: Logger,
): Promise<DirLock & { readonly paths: DataPaths }> {
  const member = join(dir, "member");
  await ensureAccessibleDir("data", dir, logger);
  await abandonAutomaticRestore({ dataDir: dir, walDir });
  await rejectIncomplete(dir);
  await ensureAccessibleDir("member", member, logger);
  const locks = [await lockDir(member)];
  const release = () => {
    for (const lock of locks) lock.release();
  };
  try {
    // A restore may have started before `member` existed.
    await rejectIncomplete(dir);
    await adoptEtcdData(dir, walDir, logger);
    const paths = await resolveDataPaths(dir, walDir);
    if (!(await exists(join(paths.stores, "store")))) await checkEtcdDatabaseExists(member);
    await nodeDisk.makeDir(paths.log);
    locks.push(await lockWalDir(paths.log, member));
    if ((await verifyWalBinding(paths, user, acceptsMissingWal)) === "new") await unbindWal(paths);
    return { paths, release };
  } catch (error) {
    release();
    throw error;
  }
}

/** A member whose disk is full must still start, so that an operator can compact it. The next start binds its WAL. */
async function bindOrWarn(paths: DataPaths, user: string, logger: Logger): Promise<void> {
  await bindWal(paths, user).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOSPC" && error.code !== "EDQUOT") throw error;
    logger.at("datadir").warn("failed to bind the WAL to the data directory", { error: error.message });
  });
}

/**
 * Converts a data directory written by etcd. The conversion code is rarely needed and is loaded on demand.
 */
async function adoptEtcdData(dir: string, walDir: string | undefined, logger: Logger): Promise<void> {
  const member = join(dir, "member");
  if (!(await isEtcdMember(member)) && !(await isBeingAdopted(member))) return;
  const { adoptEtcdDataDir } = await import("./adopt-etcd.ts");
  // Two copies of a data directory must not import into one WAL directory at the same time.
  const lock = walDir !== undefined && (await exists(walDir)) ? await lockWalDir(walDir, member) : undefined;
  try {
    await adoptEtcdDataDir(dir, walDir, logger.at("datadir"));
  } finally {
    lock?.release();
  }
}

/**
 * An etcd WAL without a database indicates an unmounted disk. Starting empty would look as if all data had
 * been deleted.
 */
async function checkEtcdDatabaseExists(member: string): Promise<void> {
  const [database, log] = [databaseIn(member), join(member, "wal")];
  if ((await exists(database)) || !(await exists(log))) return;
  if (!(await nodeDisk.list(log)).some((name) => name.endsWith(".wal"))) return;
  throw new Error(
    `${log} contains an etcd WAL, but its database, ${database}, is missing: mount its disk, or move the WAL away`,
  );
}

/**
 * Only warns on failure: the server must start on a full disk so that an operator can compact and defragment.
 */
async function writeGuardFileOrWarn(member: string, logger: Logger): Promise<void> {
  await writeEtcdGuardFile(member).catch((error: Error) =>
    logger
      .at("datadir")
      .warn("failed to write the guard file that stops etcd from starting on this data directory", {
        "member-dir": member,
        error: error.message,
      }),
  );
}
