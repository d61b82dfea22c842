/** Retains WAL entries for the backup. It applies from startup, before the backup's position is known. */
import type { RaftIndex } from "../../lib/ids.ts";
import type { LogHold } from "../../wal/wal.ts";

export class Backlog implements LogHold {
  readonly bytesMax: number;
  /**
   * Entries after this index are retained. Only the leader advances it; a follower may have to resume from
   * any point.
   */
  after = 0 as RaftIndex;

  /** `--backup-backlog-bytes`. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }
}
