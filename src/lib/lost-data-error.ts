import { BootstrapError } from "./bootstrap-error.ts";

/** This member's data must not be used: it is corrupt or incomplete, or belongs to a removed member. */
export class LostDataError extends BootstrapError {}

/** The member's own files show the loss. Its identity is still valid, so a repair may help. */
export class UnusableFilesError extends LostDataError {}

/** The database is corrupt, but the member can serve its intact rows. It stops only to try a repair. */
export class RepairWantedError extends UnusableFilesError {
  /** What the member can serve without the repair. */
  readonly revision: number;
  readonly hasPeers: boolean;

  constructor(message: string, revision: number, hasPeers = false) {
    super(message);
    this.revision = revision;
    this.hasPeers = hasPeers;
  }
}

/** The WAL may be on a disk that is not mounted, and then holds later writes than `database`. */
export const missingWalError = (database: string, walDir = "its directory"): LostDataError =>
  new LostDataError(
    `${database} has been in use, but its WAL is missing from ${walDir}: mount the WAL's disk, or specify its directory with ` +
      "--wal-dir. If the WAL is gone, replace this member if its cluster has a quorum, or else start it once with --force-new-cluster. " +
      "To start without data, empty both member/snap and the WAL's directory",
  );
