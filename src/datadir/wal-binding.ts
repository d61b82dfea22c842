/**
 * Binds a WAL to its data directory with a random ID that both store. Member and cluster IDs cannot do that:
 * they are derived from URLs and the cluster token, so a restored or re-created member has the same ones.
 *
 * The ID is written after the WAL's first segment, to the data directory first. A data directory with an ID
 * has therefore had a WAL, and a WAL with an ID has had a data directory with the same ID. Directories
 * without an ID are bound at the next start.
 *
 * A server also records its `user` label in the WAL directory. When the data directory is empty, only that
 * label distinguishes a member that has lost its disk, and may discard the WAL, from one that was given
 * another member's WAL.
 */

import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { writeTextFile } from "../lib/disk.ts";
import { crc32 } from "../runtime/crc32.ts";
import { DirClaim } from "../runtime/disk/dir-claim.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { type DirLock, type LockOptions, lockDir } from "../runtime/files/dir-lock.ts";
import { resolveLinks } from "../runtime/files/mounts.ts";
import { readState } from "../runtime/files/read-state.ts";
import { type DataPaths, type MemberDirs, memberDirOf, names } from "./layout.ts";

export interface WalBinding {
  /** Undefined if the file is missing or corrupt. */
  readonly storeId: string | undefined;
  readonly walId: string | undefined;
  readonly walUser: string | undefined;
  /** Whether both directories have the same valid ID. */
  readonly isBound: boolean;
}

/**
 * Claims a member's directories for this process. The caller holds the lock of `member`, and pins its parts
 * once they exist.
 */
export function claimDirs({ dataDir, walDir }: MemberDirs): DirClaim {
  const claim = new DirClaim(walDir === undefined ? [dataDir] : [dataDir, walDir]);
  claim.pin(memberDirOf(dataDir));
  return claim;
}

/**
 * Locks an existing WAL directory. The caller holds the lock of `member`, which may be the same directory.
 * @throws DirInUseError if another server or tool holds the lock.
 */
export async function lockWalDir(walDir: string, member: string, options?: LockOptions): Promise<DirLock> {
  const realWalDir = await resolveLinks(walDir);
  const realMember = await resolveLinks(member);
  if (realWalDir === realMember) return { release: () => {} };
  return lockDir(walDir, options);
}

export async function readBinding({ stores, log }: DataPaths): Promise<WalBinding> {
  const read = async (path: string) => (await readState(nodeDisk, path, decodeId)).value;
  const [store, wal] = await Promise.all([read(join(stores, names.storeId)), read(join(log, names.walId))]);
  return {
    storeId: store?.id,
    walId: wal?.id,
    walUser: wal?.user,
    isBound: store !== undefined && store.id === wal?.id,
  };
}

/**
 * Writes the ID to both directories, and `user` (ASCII) to the WAL directory, unless already present. The
 * result is durable when this resolves.
 * @param user Set by a server, which has opened the WAL. It keeps the WAL's ID, so that a `member/snap` which
 *   was moved away or not mounted still matches when it is back. Without it, the WAL is about to be written,
 *   and an ID there is that of an older one.
 */
export async function bindWal(paths: DataPaths, user = ""): Promise<void> {
  const { storeId, walId, walUser } = await readBinding(paths);
  const keptId = storeId ?? (user === "" ? undefined : walId);
  const id = keptId ?? withChecksum(randomBytes(16).toString("hex"));

  if (storeId === undefined) {
    // An interruption must not leave a new ID beside an old one.
    if (walId !== undefined && walId !== id) await writeId(paths.log, names.walId, "");
    await writeId(paths.stores, names.storeId, id);
  }
  if (walId !== id || walUser !== user) await writeId(paths.log, names.walId, id + user);
}

const withChecksum = (random: string): string => `${random}-${crc32(random).toString(16)}\n`;

function decodeId(text: string): { id: string; user: string } | undefined {
  const id = withChecksum(text.slice(0, 32));
  return text.startsWith(id) ? { id, user: text.slice(id.length) } : undefined;
}

/** An interrupted write fails the checksum, so no temporary file is needed. */
async function writeId(dir: string, name: string, text: string): Promise<void> {
  await writeTextFile(nodeDisk, join(dir, name), text);
  await nodeDisk.syncDir(dir);
}
