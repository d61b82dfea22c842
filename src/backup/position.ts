/**
 * A member's local record of the last upload that it knows of, in the file `backup-position`: its own or a
 * peer's. It identifies the member's history when the WAL does not reach back to the end of the backup.
 * Without it the member starts a separate history.
 */

import { decodeState, encodeState } from "../lib/state-file.ts";
import {
  type Generation,
  generationFromJson,
  generationToJson,
  linkFromJson,
  linkToJson,
  type TimelineLink,
} from "./timeline-file.ts";

/** How far a chain has been read back, so that a restart or a new leader does not download it again. */
export interface VerifiedFiles {
  /** The names of the snapshot and of the last verified file, which may be the snapshot. */
  readonly snapshot: string;
  readonly last: string;
  /** The total size of these files and those between them. */
  readonly bytes: number;
}

/**
 * The marker that a member expects in its target (target-identity.ts). Both fields are empty for a bucket.
 */
export interface TargetIdentity {
  /** This member's absolute path. */
  readonly directory: string;
  readonly id: string;
}

export interface BackupPosition {
  readonly target?: TargetIdentity | undefined;
  /**
   * The latest known timeline, and the highest index that its writer may have uploaded to it by then. It is
   * saved before those uploads, which may never happen.
   */
  readonly written?: TimelineLink | undefined;
  /** That timeline's parent. */
  readonly parent?: TimelineLink | undefined;
  /** A peer writes that timeline, so it may have grown since. */
  readonly isFromPeer?: boolean | undefined;
  readonly generation?: Generation | undefined;
  readonly verified?: VerifiedFiles | undefined;
  /**
   * The location of the target, if it had a snapshot from which the uploads can be restored. It decides only
   * how long an embedded store waits when it closes.
   */
  readonly restorableIn?: string | undefined;
  /** Only in the text for peers: whether this member encrypts. */
  readonly hasKey?: boolean | undefined;
}

export const encodePosition = ({ written, parent, generation, ...rest }: BackupPosition): string =>
  encodeState({
    written: linkToJson(written),
    parent: linkToJson(parent),
    generation: generationToJson(generation),
    ...rest,
  });

/** Returns an empty position if `text` is invalid. */
export function decodePosition(text: string): BackupPosition {
  const fields = decodeState<Record<string, unknown> & Pick<BackupPosition, "verified" | "target">>(text);
  if (fields === undefined) return {};
  const { written, parent, isFromPeer, verified, hasKey, target, restorableIn } = fields;
  return {
    target: typeof target?.id === "string" ? target : undefined,
    written: linkFromJson(written),
    parent: linkFromJson(parent),
    isFromPeer: isFromPeer === true,
    generation: generationFromJson(fields),
    verified: typeof verified?.last === "string" ? verified : undefined,
    restorableIn: typeof restorableIn === "string" ? restorableIn : undefined,
    hasKey: hasKey === true || undefined,
  };
}
