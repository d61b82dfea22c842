/** Distinguishes a member's backup directory from whatever else appears at its path, such as an empty mount point. See DESIGN.md. */
import { join, resolve } from "node:path";
import type { Checkpoint, TargetIdentity } from "./checkpoint.ts";
import { formatName } from "./names.ts";
import { type BackupTarget, BackupTargetError, createText, namesWith } from "./target.ts";

/** Only the marker's name counts, so that `touch` can create it. It is hidden, so that it survives `rm -r target/*`. */
const markerPrefix = ".etclite-target-";

/** The absolute path of a directory target. Empty for a bucket, which cannot be unmounted. */
export const directoryOf = (location: string): string => (location.includes("://") ? "" : resolve(location));

async function readId(target: BackupTarget): Promise<string | undefined> {
  const ids = (await namesWith(target, markerPrefix)).map((name) => name.slice(markerPrefix.length));
  // The ID becomes part of a command in the log.
  return ids.find((id) => /^[\w-]+$/.test(id));
}

/** The identity of a target that is being restored. One without a marker gets `newId` with its next upload. */
export async function readIdentity(target: BackupTarget, newId: string): Promise<TargetIdentity> {
  const directory = directoryOf(target.location);
  return { directory, id: directory && ((await readId(target)) ?? newId) };
}

/**
 * Returns the identity to keep in the checkpoint, and creates the marker in a directory that is new to this member.
 * @throws BackupTargetError if the member has used this path, and the directory has neither its marker nor its last timeline.
 */
export async function confirmIdentity(
  target: BackupTarget,
  directory: string,
  checkpoint: Checkpoint,
  newId: () => string,
): Promise<TargetIdentity> {
  if (directory === "") return { directory, id: "" };
  const known = checkpoint.target;
  const expected = (known?.directory === directory && known.id) || undefined;
  if (expected !== undefined) {
    if (await target.has(markerPrefix + expected)) return { directory, id: expected };
    if (!(await hasKnownTimeline(target, checkpoint))) throw otherDirectoryError(directory, expected);
  }
  const found = await readId(target);
  const id = found ?? expected ?? newId();
  if (found === undefined) await createText(target, markerPrefix + id, "This is an etclite backup target.\n");
  return { directory, id };
}

/** Writes nothing. @throws BackupTargetError if `confirmIdentity` would reject the directory. */
export async function requireIdentity(
  target: BackupTarget,
  directory: string,
  checkpoint: Checkpoint,
): Promise<void> {
  const known = checkpoint.target;
  if (known?.directory !== directory) return;

  const isSame = (await target.has(markerPrefix + known.id)) || (await hasKnownTimeline(target, checkpoint));
  if (!isSame) throw otherDirectoryError(directory, known.id);
}

const otherDirectoryError = (directory: string, id: string): BackupTargetError =>
  new BackupTargetError(
    `${directory} is not the directory that holds this cluster's backup: mount its file system. If it was erased or ` +
      `replaced on purpose, create it and run \`touch '${join(directory, markerPrefix + id)}'\``,
    { isMisconfigured: true },
  );

async function hasKnownTimeline(target: BackupTarget, checkpoint: Checkpoint): Promise<boolean> {
  for (const { timeline } of checkpoint.written ? [checkpoint.written] : (checkpoint.epoch?.replaces ?? []))
    if (await target.has(formatName({ kind: "metadata", timeline }))) return true;
  return false;
}

/** What a member at `directory` expects after a peer has reported `peer`. The members' paths may differ. */
export function adoptIdentity(
  directory: string,
  own: TargetIdentity | undefined,
  peer: TargetIdentity | undefined,
): TargetIdentity | undefined {
  // If the marker has changed, the peer's timeline still identifies the directory.
  if (own?.directory === directory) return own;
  // During a rolling change of `--backup-to`, the old ID must not be expected at the new path.
  const isNews = peer?.id && (peer.id !== own?.id || peer.directory === directory);
  return isNews ? { directory, id: peer.id } : own;
}
