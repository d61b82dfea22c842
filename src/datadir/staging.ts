/**
 * Restore, import and export build their output in a staging directory, `<data-dir>/member.<operation>`, and
 * publish it when it is complete. The staging directory is created before any slow step and removed only on
 * success, so it also marks the data directory as incomplete: the server and the offline tools reject it, and
 * repeating the command starts over.
 *
 * The output is the subdirectory `member`, beside the lock file. The operation can then hold its lock while
 * it renames the output: Windows, WSL drives and SMB shares cannot rename a directory with an open file.
 *
 * If `member` or one of its parts is a link or a mount point, it cannot be replaced. The output is then
 * staged *in place*: the database in `member/snap/member.<operation>`, which becomes `member/snap/etclite`,
 * and the WAL in its final directory.
 */

import { rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { goQuote } from "../lib/go-quote.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { DirInUseError, type DirLock, lockDir, lockFileName } from "../runtime/files/dir-lock.ts";
import { chownTreeToDirOwner, makeDirForOwner } from "../runtime/files/dir-owner.ts";
import { exists } from "../runtime/files/exists.ts";
import { parseSegmentName, temporarySuffix } from "../storage/wal/segment-name.ts";
import { databaseIn, snapDirIn, walDirIn, writeEtcdGuardFile } from "./etcd-guard-file.ts";
import { findOperations, takeInventory } from "./inventory.ts";
import {
  type DataPaths,
  etcliteSubdir,
  type MemberDirs,
  memberDirOf,
  names,
  type Operation,
  stagingDirOf,
  stagingNames,
  storesDirIn,
  walPathInMember,
} from "./layout.ts";
import { incompleteError } from "./plan-start.ts";
import { checkStopped, isMemberReplaceable, setMemberAside } from "./quarantine.ts";
import { bindWal, readBinding } from "./wal-binding.ts";

/**
 * @throws Error if another operation than `except` is running in `dataDir`, has failed or was interrupted.
 */
export async function rejectIncomplete(dataDir: string, except: Operation): Promise<void> {
  const error = incompleteError({ dataDir, operations: await findOperations(dataDir) }, except);
  if (error) throw error;
}

/**
 * Creates and locks the staging directory, or locks the one that an interrupted attempt left.
 * @throws DirInUseError if another process is running the same operation.
 */
export async function lockStagingDir(dataDir: string, operation: Operation): Promise<DirLock> {
  await rejectIncomplete(dataDir, operation);
  await makeDirForOwner(dataDir, stagingNames[operation]);
  return lockDir(stagingDirOf(dataDir, operation));
}

/** Deletes the contents of a locked staging directory. */
export async function clearStagingDir(dir: string): Promise<void> {
  for (const name of await nodeDisk.list(dir)) {
    if (name !== lockFileName) await rm(join(dir, name), { recursive: true, force: true });
  }
}

/**
 * Removes what an automatic restore has left. Unlike an operator's restore, it need not block the server,
 * which decides again.
 * @throws DirInUseError if that restore is still running.
 */
export async function abandonAutomaticRestore(dirs: MemberDirs): Promise<void> {
  const staging = stagingDirOf(dirs.dataDir, "automatic restore");
  if (!(await exists(staging))) return;

  const output = await outputOf(dirs, "automatic restore");
  const lock = await lockDir(staging);
  await discard(output).finally(() => lock.release());
  await rm(staging, { recursive: true, force: true });
}

/**
 * Removes the staging directory of a restore or import that was interrupted after it had published `member`.
 * Call it before anything locks `member`: only a new one has no lock file, because an operation locks the old
 * one before it starts.
 */
export async function finishPublishedOperation(dataDir: string): Promise<void> {
  const [operation] = await findOperations(dataDir);
  if (operation !== "restore" && operation !== "import") return;

  const member = memberDirOf(dataDir);
  const isNewMember = (await exists(storesDirIn(member))) && !(await exists(join(member, lockFileName)));
  if (!isNewMember) return;

  const staging = stagingDirOf(dataDir, operation);
  const hasOutput = await exists(memberDirOf(staging));
  if (hasOutput || (await isRunning(staging))) return;

  // A power failure must not keep the removal and lose the rename.
  await nodeDisk.syncDir(dataDir);
  await removeStagingDir(staging);
}

async function isRunning(staging: string): Promise<boolean> {
  // A new lock file would disturb an operation that is just removing the directory.
  if (!(await exists(join(staging, lockFileName)))) return false;

  try {
    const lock = await lockDir(staging);
    lock.release();
    return false;
  } catch (error) {
    if (error instanceof DirInUseError) return true;
    throw error;
  }
}

/** Durably removes an unlocked staging directory. */
async function removeStagingDir(staging: string): Promise<void> {
  await rm(staging, { recursive: true, force: true });
  await nodeDisk.syncDir(dirname(staging));
}

/** Where an operation writes. */
interface Output extends DataPaths {
  readonly staging: string;
  readonly isInPlace: boolean;
  /** `log`, unless that is inside the staging directory and is published with it. */
  readonly walDir: string | undefined;
}

async function outputOf(dirs: MemberDirs, operation: Operation): Promise<Output> {
  const staging = stagingDirOf(dirs.dataDir, operation);
  const found = await takeInventory(dirs);

  const isInPlace = (await exists(found.member)) && !(await isMemberReplaceable(found, dirs));
  if (isInPlace) {
    const stores = join(snapDirIn(found.member), stagingNames[operation]);
    return { staging, isInPlace, stores, log: found.log, walDir: found.log };
  }

  const walPath = walPathInMember(dirs);
  const walDir = walPath === undefined ? dirs.walDir : undefined;
  const member = memberDirOf(staging);
  return { staging, isInPlace, stores: storesDirIn(member), log: walDir ?? join(member, walPath!), walDir };
}

/** The paths at which to build the database (a directory that does not exist yet) and the WAL. */
export interface StagedMember {
  readonly store: string;
  readonly log: string;
  /**
   * Must be called before the WAL is written. With `replaces`, it sets the old data aside and returns where
   * it is.
   */
  prepareWal(): Promise<string[]>;
}

/**
 * Runs `build` and publishes its output as `<data-dir>/member`. Both directories may contain unrelated files.
 * If `build` rejects, its output is removed and the data directory stays marked as incomplete. When root runs
 * it, the output belongs to the owner of the data directory.
 * @throws Error with etcdutl's text if either directory already holds a member's data, unless it `replaces`
 * that.
 */
export async function stageMember<T>(
  { dataDir, walDir, replaces = false }: MemberDirs & { readonly replaces?: boolean | undefined },
  operation: Operation,
  build: (staged: StagedMember) => Promise<T>,
): Promise<T> {
  const dirs = { dataDir, walDir };
  const attempt = new StagingAttempt(dirs, operation, replaces, await outputOf(dirs, operation));
  await attempt.lock();

  try {
    const staged = await attempt.start();
    const result = await build(staged);
    await attempt.publish();
    return result;
  } catch (error) {
    await attempt.abandon();
    throw error;
  } finally {
    attempt.release();
  }
}

/** One run of an operation, and what it must know to undo its changes. */
class StagingAttempt {
  readonly #dirs: MemberDirs;
  readonly #operation: Operation;
  readonly #replaces: boolean;
  readonly #output: Output;
  readonly #locks: DirLock[] = [];
  /** Whether an earlier attempt has left the staging directory. */
  #isRetry = false;
  #isWalDirNew = false;
  /** Whether this attempt holds all its locks, and may have written files. */
  #isStarted = false;

  constructor(dirs: MemberDirs, operation: Operation, replaces: boolean, output: Output) {
    this.#dirs = dirs;
    this.#operation = operation;
    this.#replaces = replaces;
    this.#output = output;
  }

  /** Checks that the directories may be written, and creates and locks the staging directory. */
  async lock(): Promise<void> {
    const { staging, walDir } = this.#output;
    if (!this.#replaces) await this.#rejectExistingData();
    await checkStopped(this.#dirs);

    this.#isRetry = await exists(staging);
    this.#locks.push(await lockStagingDir(this.#dirs.dataDir, this.#operation));
    if (walDir !== undefined) this.#isWalDirNew = !(await exists(walDir));
  }

  /** Locks the WAL directory, and deletes the output of an earlier attempt. */
  async start(): Promise<StagedMember> {
    const { stores, log, walDir } = this.#output;

    // A server may have started since the first check. A server creates `member` before it checks for a
    // staging directory, so at least one side detects the other.
    if (!this.#replaces) await this.#rejectMember();

    if (walDir !== undefined) {
      await makeDirForOwner(walDir);
      this.#locks.push(await lockDir(walDir));
    }

    this.#isStarted = true;
    await discard(this.#output);
    await makeDirForOwner(dirname(stores));
    await nodeDisk.makeDir(stores);
    await nodeDisk.makeDir(log);
    return { store: join(stores, names.database), log, prepareWal: () => this.#prepareWal() };
  }

  /** Durably puts the output in its final place, and removes the staging directory. */
  async publish(): Promise<void> {
    const { dataDir } = this.#dirs;
    const { staging, walDir, isInPlace } = this.#output;
    if (walDir !== undefined) await chownWal(dataDir, walDir);

    if (isInPlace) await this.#publishInPlace();
    else await this.#publishMember();

    this.release();
    await removeStagingDir(staging);
  }

  async #publishMember(): Promise<void> {
    const { dataDir } = this.#dirs;
    const { staging } = this.#output;
    const member = memberDirOf(staging);

    await writeEtcdGuardFile(member);
    await nodeDisk.makeDir(walDirIn(member));
    // After an interruption, the directory's owner must also be able to remove the staging directory.
    chownTreeToDirOwner(dataDir, staging);

    await nodeDisk.rename(member, memberDirOf(dataDir));
    await nodeDisk.syncDir(staging);
    await nodeDisk.syncDir(dataDir);
  }

  async #publishInPlace(): Promise<void> {
    const { dataDir } = this.#dirs;
    const { stores } = this.#output;
    const member = memberDirOf(dataDir);

    await makeDirForOwner(walDirIn(member));
    chownTreeToDirOwner(dataDir, stores);
    await nodeDisk.rename(stores, storesDirIn(member));
    await nodeDisk.syncDir(dirname(stores));

    // The guard file comes last. If an interruption left it alone, it would stop the next start.
    await writeEtcdGuardFile(member);
    chownTreeToDirOwner(dataDir, databaseIn(member));
  }

  /** Deletes the output after a failure. */
  async abandon(): Promise<void> {
    const { dataDir } = this.#dirs;
    const { staging, log } = this.#output;

    const hasOutput = this.#isStarted && (await exists(staging));
    if (hasOutput) await discard(this.#output);
    this.release();

    // Keep the staging directory as a marker, or a server would start here with an empty store. Remove it
    // only if it would block a server that started first.
    const hasMember = await this.#hasMember();
    if (hasMember && !this.#isRetry) await rm(staging, { recursive: true, force: true });
    else if (await exists(staging)) chownTreeToDirOwner(dataDir, staging);

    const hasCreatedWalDir = this.#isStarted && this.#isWalDirNew;
    if (hasCreatedWalDir && !hasMember) await removeEmptyWalDir(log);
  }

  release(): void {
    for (const lock of this.#locks) lock.release();
  }

  /** A `member` that cannot be moved counts only if it has a database. */
  async #hasMember(): Promise<boolean> {
    if (!this.#output.isInPlace) return exists(memberDirOf(this.#dirs.dataDir));
    return (await takeInventory(this.#dirs)).databases.length > 0;
  }

  async #rejectMember(): Promise<void> {
    if (!(await this.#hasMember())) return;

    const { dataDir } = this.#dirs;
    throw new Error(
      `data-dir ${goQuote(dataDir)} not empty or could not be read: ${memberDirOf(dataDir)} exists already; ` +
        "stop the member and move that directory aside, or choose another --data-dir",
    );
  }

  async #rejectExistingData(): Promise<void> {
    const { walDir } = this.#output;
    await this.#rejectMember();
    if (walDir === undefined) return;

    // A WAL that is bound to the staged database is the output of an earlier attempt.
    const { isBound } = await readBinding(this.#output);
    if (!isBound) await rejectWal(walDir);
  }

  async #prepareWal(): Promise<string[]> {
    const { walDir, isInPlace } = this.#output;
    let oldData: string[] = [];
    if (this.#replaces || isInPlace) {
      oldData = await setMemberAside(this.#dirs);
      if (walDir !== undefined) await rejectWal(walDir);
    }

    // Bind the WAL before writing it, so that a retry recognizes the segments of this attempt.
    await bindWal(this.#output);
    return oldData;
  }
}

/** Gives the WAL to the owner of the data directory. Unrelated files in `walDir` keep their owner. */
async function chownWal(dataDir: string, walDir: string): Promise<void> {
  for (const name of await nodeDisk.list(walDir)) {
    if (isWalFile(name) || name === lockFileName) chownTreeToDirOwner(dataDir, join(walDir, name));
  }
  chownTreeToDirOwner(dataDir, walDir, { recursive: false });
}

async function rejectWal(walDir: string): Promise<void> {
  const files = (await exists(walDir)) ? await nodeDisk.list(walDir) : [];
  const hasSegments = files.some((name) => name.endsWith(".wal"));
  const hasWal = hasSegments || (await exists(etcliteSubdir(walDir)));
  if (hasWal) throw new Error(`wal-dir ${goQuote(walDir)} exists and contains a WAL`);
}

function isWalFile(name: string): boolean {
  const segment = name.endsWith(temporarySuffix) ? name.slice(0, -temporarySuffix.length) : name;
  return parseSegmentName(segment) !== undefined || name === names.walId;
}

/**
 * Deletes the output of an attempt. The ID files are deleted last, because they prove that this attempt wrote
 * the segments.
 */
async function discard(paths: Output): Promise<void> {
  const { isBound } = await readBinding(paths);
  if (isBound) {
    for (const name of (await nodeDisk.list(paths.log)).sort()) {
      if (isWalFile(name)) await nodeDisk.remove(join(paths.log, name));
    }
    await nodeDisk.syncDir(paths.log);
  }
  await rm(paths.stores, { recursive: true, force: true });
  await clearStagingDir(paths.staging);
}

async function removeEmptyWalDir(walDir: string): Promise<void> {
  await rm(join(walDir, lockFileName), { force: true });
  await rmdir(walDir).catch(() => {});
}
