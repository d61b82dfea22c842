/** An embedded server with valid options cannot start. The message names the ways out. */
export class StartError extends Error {
  /**
   * One of:
   * - `"lostData"`: the data directory is corrupt or incomplete, or belongs to a removed member.
   * - `"unknownFormat"`: another version of etclite has written the data, which may be intact.
   * - `"missingDisk"`: the disk of the data directory is not mounted.
   * - `"backup"`: the backup cannot be read, or has writes that the data directory lacks.
   * - `"bootstrap"`: the options, the data directory and the peers disagree about the cluster.
   * - `"other"`: anything else, such as a port that is in use. See `code` and `cause`.
   */
  readonly reason: "lostData" | "unknownFormat" | "missingDisk" | "backup" | "bootstrap" | "other";
  /** The code of the system error that caused this one, if any, such as `"EADDRINUSE"` or `"ENOSPC"`. */
  readonly code: string | undefined;

  constructor(
    reason: StartError["reason"],
    message: string,
    options?: { readonly cause: Error; readonly code?: string | undefined },
  ) {
    super(message, options);
    this.name = "StartError";
    this.reason = reason;
    this.code = options?.code;
  }
}
