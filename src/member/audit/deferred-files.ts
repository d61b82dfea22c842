/**
 * Opens the audit log's files now, or later if their disk is not mounted or does not respond. As with a full
 * disk, the member serves meanwhile, and counts the records that it drops.
 */
import { messageOf } from "../../lib/caught.ts";
import type { Clock } from "../../lib/clock.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { MissingDiskError } from "../../runtime/files/mounts.ts";
import type { AuditFiles } from "./audit-files.ts";

export interface DeferredFilesOptions {
  /** Rejects for as long as the files cannot be opened. */
  readonly open: () => Promise<AuditFiles>;
  /** Called once, when `files` has been set. */
  readonly onOpen: () => void;
  readonly clock: Pick<Clock, "after">;
}

/** The time that one attempt may delay the start, and the pause after one that has failed. */
const attemptMs = 5_000;
/** How long a stop waits for the last records. */
const closeMs = 2_000;

export class DeferredFiles {
  files: AuditFiles | undefined;
  /** Why the files are not open. Undefined once they are. */
  problem: string | undefined = "the disk of the audit log does not respond";
  readonly #options: DeferredFilesOptions;
  #isClosed = false;

  constructor(options: DeferredFilesOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the files are open, or when the member should start without them.
   * @throws the error of the first attempt, unless that is a MissingDiskError or comes late.
   */
  async start(): Promise<void> {
    try {
      await waitAtMost(this.#options.clock, attemptMs, this.#attempt());
    } catch (error) {
      if (error instanceof MissingDiskError) return;
      this.#isClosed = true;
      throw error;
    }
  }

  /** Resolves to the number of dropped records that the open files have not recorded. Never rejects. */
  async close(): Promise<number> {
    this.#isClosed = true;
    if (this.files === undefined) return 0;

    const { changes, denials } = this.files;
    const [droppedChanges, droppedDenials] = await Promise.all([
      changes.close(closeMs),
      denials.close(closeMs),
    ]);
    return droppedChanges + droppedDenials;
  }

  /** Schedules the next attempt before it rejects. */
  async #attempt(): Promise<void> {
    const { open, onOpen, clock } = this.#options;
    try {
      this.files = await open();
    } catch (error) {
      this.problem = messageOf(error);
      clock.after(attemptMs, () => {
        if (!this.#isClosed) this.#attempt().catch(() => {});
      });
      throw error;
    }

    this.problem = undefined;
    if (this.#isClosed) await this.close();
    else onOpen();
  }
}
