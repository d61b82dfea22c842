/** What the log keeps for backups. It is asked from the server's start on, before anybody knows what the backup has. */
import type { RaftIndex } from "../../lib/ids.ts";
import type { LogHold } from "../../wal/wal.ts";

export class Backlog implements LogHold {
  readonly bytesMax: number;
  /** Only a member in charge knows more: any other may have to go on from here. */
  after = 0 as RaftIndex;

  /** `--backup-backlog-bytes`. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }
}
