/**
 * Moves data aside that a member can no longer use. Nothing is deleted that the server cannot create again.
 */

import { dirname, join, sep } from "node:path";
import type { Config } from "../config/config.ts";
import { assert } from "../lib/assert.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { isClaimed } from "../runtime/disk/dir-claim.ts";
import { lockDir } from "../runtime/files/dir-lock.ts";
import { exists } from "../runtime/files/exists.ts";
import { spaceToRun } from "../storage/backend/space.ts";
import {
  CopyTooLargeError,
  describeShortage,
  type FreeBytes,
  freeOnDisk,
  howToFreeSpace,
} from "./copy-space.ts";
import { databaseIn } from "./etcd-guard-file.ts";
import { type Entry, entriesOfKind, type Inventory, takeInventory } from "./inventory.ts";
import { dirsOf, isSeparateDisk, type MemberDirs, names, walPathInMember } from "./layout.ts";
import { restoreGuard } from "./restore-guard.ts";
import { setAside } from "./set-aside.ts";

/**
 * Makes way for a copy of the cluster's data. The WAL moves first, starting with its ID: an interruption then
 * leaves a database without a WAL, which no server accepts as valid.
 */
export async function quarantineDataDir(config: Config, now: Date): Promise<string[]> {
  const found = await takeInventory(dirsOf(config));
  assert(!isClaimed(found.dataDir), "datadir: data is set aside only after its member has closed it");

  // The member of a shared log keeps its identity.
  const identity = found.isCache ? [] : entriesOfKind(found, "identity");
  const walId = identity.filter(({ name }) => name === names.walId);
  const otherIdentity = identity.filter(({ name }) => name !== names.walId);

  const inOrder = [...walId, ...walFromEnd(found), ...entriesOfKind(found, "database"), ...otherIdentity];
  return setAside(inOrder, now);
}

/**
 * The WAL's entries, last segment first. An interrupted move then leaves a shorter WAL, not one that lacks
 * its beginning.
 */
const walFromEnd = (found: Inventory): Entry[] => entriesOfKind(found, "WAL").reverse();

/**
 * Whether a new `member` directory would keep the data on the disks that the operator has chosen, and the WAL
 * where a start looks for it.
 */
export async function isMemberReplaceable(
  { member, stores, log }: Inventory,
  dirs: MemberDirs,
): Promise<boolean> {
  const walPath = walPathInMember(dirs);
  if (walPath === undefined && log !== dirs.walDir) return false;

  const walDirs = walPath === undefined ? [] : [join(member, walPath), log];
  const areSeparate = await Promise.all([member, dirname(stores), ...walDirs].map(isSeparateDisk));
  return !areSeparate.includes(true);
}

/**
 * Checks that `setMemberAside` would succeed, before a restore does its slow work.
 * @throws DirInUseError if a server or tool uses the directory; Error if etcd's data would stay in the way.
 */
export async function checkStopped(dirs: MemberDirs): Promise<void> {
  const found = await takeInventory(dirs);
  const { member, log, etcd } = found;
  if (!(await exists(member))) return;

  const hasEtcdDatabase = etcd === "data" || etcd === "converting";
  if (hasEtcdDatabase && !(await isMemberReplaceable(found, dirs))) {
    throw new Error(
      `a restore cannot replace etcd's data on a linked or mounted disk: move the files in ${dirname(found.stores)} and ${log} aside`,
    );
  }

  const lock = await lockDir(member);
  lock.release();
}

/**
 * Makes way for a restored `member` directory, or for a restored database and WAL if that cannot be replaced.
 * Returns where the old data is. After an interruption, the member has its old data, perhaps with a shorter
 * WAL, or none.
 * @throws as `checkStopped` does.
 */
export async function setMemberAside(dirs: MemberDirs): Promise<string[]> {
  const found = await takeInventory(dirs);
  const { member, stores, entries } = found;
  if (!(await exists(member))) return [];
  await checkStopped(dirs);

  const isWhole = await isMemberReplaceable(found, dirs);
  if (!isWhole) await restoreGuard(member);

  const replaced = isWhole ? member : stores;
  const separateWal = isWhole && found.isWalInside ? [] : walFromEnd(found);

  const own = entries.filter(({ path }) => path.startsWith(`${replaced}${sep}`));
  const isReproducible = ({ kind, name }: Entry) => kind === "derived" || name === names.bootstrapRecord;
  const hasNoData = !found.hasRun && own.every(isReproducible);
  if (hasNoData) {
    // A guard file that stayed alone would stop the next start.
    await rm(databaseIn(member), { force: true });
    await rm(replaced, { recursive: true, force: true });
    return isWhole ? [] : setAside(separateWal);
  }

  // The reserve file holds no data, and would only take up disk space in the quarantine.
  await rm(join(stores, names.reserve), { force: true });

  const remains = (await exists(replaced)) ? [{ path: replaced }] : [];
  return setAside([...separateWal, ...remains]);
}

/**
 * Checks that an empty member fits beside the current data. Its copy of the cluster's data is then attempted
 * whatever its size.
 * @throws CopyTooLargeError, whose message suggests what to remove.
 */
export async function checkDiskSpaceForSnapshot(
  config: Config,
  freeBytes: FreeBytes = freeOnDisk,
): Promise<void> {
  if (config.storageBackend === "memory") return;
  const found = await takeInventory(dirsOf(config));
  const needed = spaceToRun(0);
  const free = await freeBytes(found.stores);
  if (free >= needed) return;
  throw new CopyTooLargeError(
    "this member cannot use its data, and lacks disk space for a copy of the cluster's: " +
      `about ${describeShortage(found.stores, needed, free)}; ${await howToFreeSpace(found)}`,
    { path: found.stores, freeBytes: free, downloadBytes: 0 },
  );
}
