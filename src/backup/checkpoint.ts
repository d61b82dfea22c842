/**
 * A member's local record of its last upload, in `member/backup-checkpoint`. It identifies the member's history when the WAL no longer
 * reaches back to the end of the backup. Without it the member starts a separate history, which is safe.
 */
import { linkFromJson, linkToJson, type TimelineLink } from "./timeline-file.ts";

export const checkpointFileName = "backup-checkpoint";

export interface Checkpoint {
  /** The timeline that this member wrote last, and the highest index that it may have uploaded to it. */
  readonly written?: TimelineLink | undefined;
  /** That timeline's parent. */
  readonly parent?: TimelineLink | undefined;
  /** Set by `utl restore`: the end of the restored history. */
  readonly restoredFrom?: TimelineLink | undefined;
}

export const encodeCheckpoint = ({ written, parent, restoredFrom }: Checkpoint): string =>
  `${JSON.stringify({ written: linkToJson(written), parent: linkToJson(parent), restoredFrom: linkToJson(restoredFrom) })}\n`;

/** Returns an empty checkpoint if `text` is invalid. */
export function decodeCheckpoint(text: string): Checkpoint {
  try {
    const { written, parent, restoredFrom } = JSON.parse(text);
    return {
      written: linkFromJson(written),
      parent: linkFromJson(parent),
      restoredFrom: linkFromJson(restoredFrom),
    };
  } catch {
    return {};
  }
}
