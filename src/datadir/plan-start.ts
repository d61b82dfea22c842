/**
 * Decides how the files of a data directory are brought into a state in which they can be opened. Every
 * function here is pure; open-data.ts performs the result, and `utl check` prints it. What to do with the
 * data is decided in recovery/.
 */
import { createHash } from "node:crypto";
import { join, resolve } from "node:path";
import type { Config } from "../config/config.ts";
import { LostDataError, missingWalError } from "../lib/lost-data-error.ts";
import { databaseIn, walDirIn } from "./etcd-guard-file.ts";
import { entriesOfKind, hasEntry, type LockedInventory, type Movable } from "./inventory.ts";
import { names, type Operation, stagingDirOf } from "./layout.ts";

export type StartSettings = Pick<
  Config,
  "name" | "initialClusterToken" | "dataDir" | "sharedLog" | "forceNewCluster"
>;

/** After any step but the last three, the member takes a new inventory and decides again. */
export type StartStep =
  | { readonly action: "discard restore" | "finish repair" | "convert" }
  | { readonly action: "set aside"; readonly entries: readonly Movable[]; readonly reason: string }
  /** `error` is a LostDataError if the data is unusable. */
  | { readonly action: "refuse"; readonly error: Error }
  /** There is no data. The peers and the backup decide whether the member bootstraps, joins or restores. */
  | { readonly action: "create" }
  /** replication/raft/start/reconcile.ts then compares the database with the WAL. */
  | { readonly action: "open"; readonly isForced: boolean };

const refuse = (error: Error): StartStep => ({ action: "refuse", error });

export function planStart(found: LockedInventory, settings: StartSettings): StartStep {
  if (found.operations.includes("automatic restore")) return { action: "discard restore" };

  const unsuitable = incompleteError(found) ?? logKindError(found, settings);
  if (unsuitable) return refuse(unsuitable);

  if (hasEntry(found, names.repaired)) return { action: "finish repair" };
  return planForEtcdData(found) ?? planForOwnData(found, settings);
}

/** Returns undefined if nothing that etcd has written needs a step. */
function planForEtcdData({ etcd, databases, hasWal, member }: LockedInventory): StartStep | undefined {
  if (etcd === "data" || etcd === "converting") return { action: "convert" };

  const isConverted = databases.length > 0 || hasWal;
  if (etcd === "WAL only" && !isConverted) {
    const problem = `${walDirIn(member)} contains an etcd WAL, but its database, ${databaseIn(member)}, is missing`;
    return refuse(new Error(`${problem}: mount its disk, or move the WAL away`));
  }
  return undefined;
}

function planForOwnData(found: LockedInventory, settings: StartSettings): StartStep {
  const { databases } = found;

  // A flag that stays in a configuration file must not remove the members that have joined since.
  const isFlagNew = settings.forceNewCluster && !hasEntry(found, names.forced);
  const isForced = isFlagNew || hasEntry(found, names.forcing);

  const unbound = bindingError(found, walUserOf(settings), isForced);
  if (unbound) return refuse(unbound);

  // The start would take the pair for an interrupted snapshot installation, and delete one of them.
  if (found.mixedDatabases) return refuse(mixedDatabasesError(found.mixedDatabases));

  // SQLite would create a new database file there, and discard the files that remain.
  const remains = databases.find(({ hasFile, bytes }) => !hasFile && bytes > 0);
  if (remains) {
    const entries = found.entries.filter(({ path }) => path === remains.dir);
    const reason = `the database file in ${remains.dir} is missing or empty`;
    return { action: "set aside", entries, reason };
  }

  const leftover = found.leftoverWal;
  if (leftover !== undefined) {
    const reason = `${leftover} is left over from a database that has been replaced by a copy`;
    return { action: "set aside", entries: [{ path: leftover, quarantineIn: found.stores }], reason };
  }

  if (databases.length > 0 || found.hasWal) return { action: "open", isForced };

  // A copy of `member/snap/db` restores an etcd member, so someone may expect the same of the guard file.
  if (found.guard === "alone") return refuse(loneGuardError(databaseIn(found.member)));
  if (found.guard === "lone snapshot") return refuse(loneSnapshotError(databaseIn(found.member)));
  if (!found.hasRun || found.isCache) return { action: "create" };

  const reason = "the database and the WAL that these files describe are gone";
  return { action: "set aside", entries: entriesOfKind(found, "WAL", "identity"), reason };
}

const mixedDatabasesError = ({ copy, original }: { copy: string; original: string }): Error =>
  new Error(
    `the database ${copy} was copied beside ${original}, which this member used last. To restore the copy, empty ` +
      `member/snap and the WAL's directory, and put it back again. To keep the later data, remove ${copy}`,
  );

const loneGuardError = (path: string): Error =>
  new Error(
    `${path} is etclite's placeholder, which contains no data: restore a snapshot from \`etcdctl snapshot save\`, ` +
      `or copy the complete data directory. To start with an empty store, delete ${path}`,
  );

const loneSnapshotError = (path: string): Error =>
  new Error(
    `${path} is the snapshot of a stopped member, whose other files are missing. Restore it with ` +
      `\`etclite utl snapshot restore ${path} --data-dir NEW-DIRECTORY\`, and start on that directory. ` +
      "To start with an empty store, move the file away",
  );

/** Identifies the user of a WAL: names are not unique across clusters, nor paths across containers. */
export function walUserOf({ name, initialClusterToken, dataDir }: StartSettings): string {
  const identity = JSON.stringify([name, initialClusterToken, resolve(dataDir)]);
  return `${createHash("sha256").update(identity).digest("hex")}\n`;
}

/** Set if a restore, import or export into the data directory is running, has failed or was interrupted. */
export function incompleteError(
  { dataDir, operations }: Pick<LockedInventory, "dataDir" | "operations">,
  except?: Operation,
): Error | undefined {
  const operation = operations.find((name) => name !== except);
  if (operation === undefined) return undefined;
  return new Error(
    `data directory ${dataDir} is incomplete: the ${operation} that writes to it was interrupted, has failed or is still running. ` +
      `Repeat the ${operation}, or delete ${stagingDirOf(dataDir, operation)} to abandon it`,
  );
}

/** Set unless the data directory suits the kind of log that the flags select. */
export function logKindError(
  found: LockedInventory,
  { sharedLog, forceNewCluster }: StartSettings,
): Error | undefined {
  const { dataDir, isCache, etcd } = found;
  if (sharedLog === "") {
    if (!isCache || forceNewCluster) return undefined;
    return new Error(
      `${dataDir} is the cache of a shared log, and may lack its latest writes: set --shared-log, or use --force-new-cluster ` +
        "to start a separate Raft cluster from the cached data",
    );
  }

  // A cache is marked before its store is created. A Raft member's WAL may be elsewhere, in `--wal-dir`.
  const hasRaftDatabase = !isCache && found.databases.length > 0;
  const isRaftMember = found.hasWal || hasRaftDatabase || etcd !== "none";
  if (!isRaftMember) return undefined;

  return new Error(
    `${dataDir} belongs to a Raft member, but --shared-log is set: use an empty data directory. To move the data, save a ` +
      "snapshot and load it with `etclite utl snapshot restore --shared-log URL`",
  );
}

/**
 * Set if the WAL directory is missing or belongs to another data directory. wal-binding.ts explains the IDs
 * and `user`.
 */
export function bindingError(
  found: LockedInventory,
  user?: string,
  acceptsMissingWal = false,
): Error | undefined {
  const { stores, log, storeId, walId, isBound } = found;
  if (!found.hasWal) {
    // Deleting `member/snap/db` and the segments resets an etcd member. That must not pass for a loss of the
    // segments alone.
    const isOnlyWalLost = isBound && found.guard !== "missing";
    const isMissing = found.databases.length > 0 && storeId !== undefined && !isOnlyWalLost;
    return isMissing && !acceptsMissingWal ? missingWalError(stores, log) : undefined;
  }

  if (walId === undefined || isBound) return undefined;
  if (storeId === undefined && found.isWalInside) return undefined;

  const storeFile = join(stores, names.storeId);
  const walFile = join(log, names.walId);
  const problem =
    storeId === undefined ? `${storeFile} is missing or corrupt` : `${walFile} differs from ${storeFile}`;
  const message =
    `the WAL in ${log} belongs to another data directory (${problem}): check --data-dir and --wal-dir, that both disks are ` +
    "mounted, and that both were copied from the same backup";

  // This member has used the WAL before, so its data directory was lost rather than mistaken for another.
  const hasLostDataDir = storeId === undefined && found.walUser === user;
  if (!hasLostDataDir) return new Error(message);
  return new LostDataError(
    `${message}. If they are, remove ${walFile} to continue with this WAL, or empty ${log} to start without data`,
  );
}
