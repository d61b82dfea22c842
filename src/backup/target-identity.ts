/**
 * Distinguishes a member's backup directory from whatever else appears at its path, such as an empty mount
 * point. See DESIGN.md.
 */
import { join, resolve } from "node:path";
import { formatName } from "./names.ts";
import type { BackupPosition, TargetIdentity } from "./position.ts";
import { type BackupTarget, BackupTargetError, createText, namesWith } from "./target.ts";

/**
 * Only the marker's name counts, so that `touch` can create it. It is hidden, so that it survives
 * `rm -r target/*`.
 */
export const markerPrefix = ".etclite-target-";

/** The absolute path of a directory target. Empty for a bucket, which cannot be unmounted. */
export function directoryOf(location: string): string {
  const isBucket = location.includes("://");
  return isBucket ? "" : resolve(location);
}

async function readId(target: BackupTarget): Promise<string | undefined> {
  const markers = await namesWith(target, markerPrefix);
  const ids = markers.map((name) => name.slice(markerPrefix.length));

  // The ID becomes part of a shell command in the log, so it must not contain special characters.
  return ids.find((id) => /^[\w-]+$/.test(id));
}

/**
 * The identity of a target that is being restored. One without a marker gets `newId` with its next upload.
 */
export async function readIdentity(target: BackupTarget, newId: string): Promise<TargetIdentity> {
  const directory = directoryOf(target.location);
  if (directory === "") return { directory, id: "" };

  const foundId = await readId(target);
  return { directory, id: foundId ?? newId };
}

/**
 * Returns the identity to keep in the position, and creates the marker in a directory that is new to this
 * member.
 * @throws BackupTargetError if the member has used this path, and the directory has neither its marker nor
 * its last timeline.
 */
export async function confirmIdentity(
  target: BackupTarget,
  directory: string,
  position: BackupPosition,
  newId: () => string,
): Promise<TargetIdentity> {
  if (directory === "") return { directory, id: "" };

  const known = position.target;
  const hasUsedPath = known?.directory === directory && Boolean(known.id);
  const expectedId = hasUsedPath ? known.id : undefined;
  if (expectedId !== undefined) {
    const hasMarker = await target.has(markerPrefix + expectedId);
    if (hasMarker) return { directory, id: expectedId };

    const hasTimeline = await hasKnownTimeline(target, position);
    if (!hasTimeline) throw otherDirectoryError(directory, expectedId);
  }

  // The directory is new to this member, or only its marker has changed. An existing marker is kept, because
  // a peer may expect it.
  const foundId = await readId(target);
  if (foundId !== undefined) return { directory, id: foundId };

  const id = expectedId ?? newId();
  await createText(target, markerPrefix + id, "This is an etclite backup target.\n");
  return { directory, id };
}

/** Writes nothing. @throws BackupTargetError if `confirmIdentity` would reject the directory. */
export async function requireIdentity(
  target: BackupTarget,
  directory: string,
  position: BackupPosition,
): Promise<void> {
  const known = position.target;
  if (known?.directory !== directory) return;

  const hasMarker = await target.has(markerPrefix + known.id);
  if (hasMarker) return;

  const hasTimeline = await hasKnownTimeline(target, position);
  if (!hasTimeline) throw otherDirectoryError(directory, known.id);
}

const otherDirectoryError = (directory: string, id: string): BackupTargetError =>
  new BackupTargetError(
    `${directory} is not the directory that holds this cluster's backup: mount its file system. If it was erased or ` +
      `replaced on purpose, create it and run \`touch '${join(directory, markerPrefix + id)}'\``,
    { isMisconfigured: true },
  );

/**
 * Whether the target has the timeline that this member last wrote or, before its first upload, one that its
 * restore has replaced.
 */
async function hasKnownTimeline(
  target: BackupTarget,
  { written, generation }: BackupPosition,
): Promise<boolean> {
  const replaced = generation?.replaces ?? [];
  const known = written ? [written] : replaced;

  for (const { timeline } of known) {
    const exists = await target.has(formatName({ kind: "metadata", timeline }));
    if (exists) return true;
  }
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
  if (!peer?.id) return own;

  // During a rolling change of `--backup-to`, the old ID must not be expected at the new path.
  const isOfOldTarget = peer.id === own?.id && peer.directory !== directory;
  if (isOfOldTarget) return own;

  return { directory, id: peer.id };
}
