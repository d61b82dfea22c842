/**
 * Restore, import and export build their output in a staging directory, `<data-dir>/member.<operation>`, and publish it when it
 * is complete. The staging directory is created before any slow step and removed only on success, so it also marks the data
 * directory as incomplete: the server and the offline tools reject it, and repeating the command starts over.
 */

import { rm, rmdir } from "node:fs/promises";
import { join } from "node:path";
import { goQuote } from "../../lib/go-quote.ts";
import { type DirLock, lockDir, lockFileName } from "../../lib/runtime/dir-lock.ts";
import { chownTreeToDirOwner, makeDirForOwner } from "../../lib/runtime/dir-owner.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { exists } from "../../lib/runtime/exists.ts";
import { parseSegmentName, temporarySuffix } from "../../storage/wal/segment-name.ts";
import { walDirIn, writeEtcdGuardFile } from "./etcd-guard-file.ts";
import { findOperations } from "./inventory.ts";
import {
  type DataPaths,
  etcliteSubdir,
  type MemberDirs,
  memberDirOf,
  names,
  type Operation,
  stagingDirOf,
  stagingNames,
  walPathInMember,
} from "./layout.ts";
import { incompleteError } from "./plan-start.ts";
import { checkStopped, setMemberAside } from "./quarantine.ts";
import { bindWal, readBinding } from "./wal-binding.ts";

/** @throws Error if another operation than `except` is running in `dataDir`, has failed or was interrupted. */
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
 * Removes what an automatic restore has left. Unlike an operator's restore, it need not block the server, which decides again.
 * @throws DirInUseError if that restore is still running.
 */
export async function abandonAutomaticRestore({ dataDir, walDir }: MemberDirs): Promise<void> {
  const staging = stagingDirOf(dataDir, "automatic restore");
  if (!(await exists(staging))) return;

  const lock = await lockDir(staging);
  await discard({ stores: staging, log: walDir ?? walDirIn(staging) }).finally(() => lock.release());
  await rm(staging, { recursive: true });
}

/** The paths at which to build the database (a directory that does not exist yet) and the WAL. */
export interface StagedMember {
  readonly store: string;
  readonly log: string;
  /** Must be called before the WAL is written. With `replaces`, it sets the old data aside and returns where it is. */
  prepareWal(): Promise<string[]>;
}

/**
 * Runs `build` and publishes its output as `<data-dir>/member`. Both directories may contain unrelated files. If `build` rejects,
 * its output is removed and the data directory stays marked as incomplete. When root runs it, the output belongs to the owner of the data directory.
 * @throws Error with etcdutl's text if either directory already holds a member's data, unless it `replaces` that.
 */
export async function stageMember<T>(
  { dataDir, walDir, replaces = false }: MemberDirs & { readonly replaces?: boolean | undefined },
  operation: Operation,
  build: (staged: StagedMember) => Promise<T>,
): Promise<T> {
  const attempt = new StagingAttempt({ dataDir, walDir }, operation, replaces);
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
  /** As the operator has set them. */
  readonly #configured: MemberDirs;
  /** Without a WAL directory inside `member`, which is built in the staging directory and published with it. */
  readonly #dirs: MemberDirs;
  readonly #operation: Operation;
  readonly #replaces: boolean;
  readonly #staging: string;
  readonly #paths: DataPaths;
  readonly #locks: DirLock[] = [];
  /** Whether an earlier attempt has left the staging directory. */
  #isRetry = false;
  #isWalDirNew = false;
  /** Whether this attempt holds all its locks, and may have written files. */
  #isStarted = false;

  constructor(dirs: MemberDirs, operation: Operation, replaces: boolean) {
    const walPath = walPathInMember(dirs);
    this.#configured = dirs;
    this.#dirs = walPath === undefined ? dirs : { ...dirs, walDir: undefined };
    this.#operation = operation;
    this.#replaces = replaces;
    this.#staging = stagingDirOf(dirs.dataDir, operation);
    this.#paths = { stores: this.#staging, log: this.#dirs.walDir ?? join(this.#staging, walPath!) };
  }

  /** Checks that the directories may be written, and creates and locks the staging directory. */
  async lock(): Promise<void> {
    const { dataDir, walDir } = this.#dirs;
    if (this.#replaces) await checkStopped(this.#configured);
    else await this.#rejectExistingData();

    this.#isRetry = await exists(this.#staging);
    this.#locks.push(await lockStagingDir(dataDir, this.#operation));
    if (walDir !== undefined) this.#isWalDirNew = !(await exists(walDir));
  }

  /** Locks the WAL directory, and deletes the output of an earlier attempt. */
  async start(): Promise<StagedMember> {
    const { dataDir, walDir } = this.#dirs;

    // A server may have started since the first check. A server creates `member` before it checks for a
    // staging directory, so at least one side detects the other.
    if (!this.#replaces) await rejectMember(dataDir);

    if (walDir !== undefined) {
      await makeDirForOwner(walDir);
      this.#locks.push(await lockDir(walDir));
    }

    this.#isStarted = true;
    await discard(this.#paths);
    await nodeDisk.makeDir(this.#paths.log);
    return {
      store: join(this.#staging, names.database),
      log: this.#paths.log,
      prepareWal: () => this.#prepareWal(),
    };
  }

  /** Durably renames the staging directory to `member`. */
  async publish(): Promise<void> {
    const { dataDir, walDir } = this.#dirs;
    await writeEtcdGuardFile(this.#staging);
    await nodeDisk.makeDir(walDirIn(this.#staging));
    if (walDir !== undefined) await chownWal(dataDir, walDir);
    chownTreeToDirOwner(dataDir, this.#staging);

    // Windows cannot rename a directory that contains an open file.
    if (process.platform === "win32") this.release();
    await nodeDisk.rename(this.#staging, memberDirOf(dataDir));
    await nodeDisk.syncDir(dataDir);
  }

  /** Deletes the output after a failure. */
  async abandon(): Promise<void> {
    const { dataDir } = this.#dirs;
    const staging = this.#staging;

    const hasOutput = this.#isStarted && (await exists(staging));
    if (hasOutput) await discard(this.#paths);
    this.release();

    // Keep the staging directory as a marker, or a server would start here with an empty store. Remove it
    // only if it would block a server that started first.
    const hasMember = await exists(memberDirOf(dataDir));
    if (hasMember && !this.#isRetry) await rm(staging, { recursive: true, force: true });
    else if (await exists(staging)) chownTreeToDirOwner(dataDir, staging);

    const hasCreatedWalDir = this.#isStarted && this.#isWalDirNew;
    if (hasCreatedWalDir && !hasMember) await removeEmptyWalDir(this.#paths.log);
  }

  release(): void {
    for (const lock of this.#locks) lock.release();
  }

  async #rejectExistingData(): Promise<void> {
    const { dataDir, walDir } = this.#dirs;
    await rejectMember(dataDir);
    if (walDir === undefined) return;

    // A WAL that is bound to the staging directory is the output of an earlier attempt.
    const { isBound } = await readBinding(this.#paths);
    if (!isBound) await rejectWal(walDir);
  }

  async #prepareWal(): Promise<string[]> {
    const { walDir } = this.#dirs;
    let oldData: string[] = [];
    if (this.#replaces) {
      oldData = await setMemberAside(this.#configured);
      if (walDir !== undefined) await rejectWal(walDir);
    }

    // Bind the WAL before writing it, so that a retry recognizes the segments of this attempt.
    await bindWal(this.#paths);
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

async function rejectMember(dataDir: string): Promise<void> {
  if (await exists(memberDirOf(dataDir))) {
    throw new Error(
      `data-dir ${goQuote(dataDir)} not empty or could not be read: ${memberDirOf(dataDir)} exists already; ` +
        "stop the member and move that directory aside, or choose another --data-dir",
    );
  }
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
async function discard(paths: DataPaths): Promise<void> {
  const { isBound } = await readBinding(paths);
  if (isBound) {
    for (const name of (await nodeDisk.list(paths.log)).sort()) {
      if (isWalFile(name)) await nodeDisk.remove(join(paths.log, name));
    }
    await nodeDisk.syncDir(paths.log);
  }
  await clearStagingDir(paths.stores);
}

async function removeEmptyWalDir(walDir: string): Promise<void> {
  await rm(join(walDir, lockFileName), { force: true });
  await rmdir(walDir).catch(() => {});
}
