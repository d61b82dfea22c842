/**
 * An audit log file whose disk is not mounted yet. As with a full disk, the member serves, and counts the
 * records that it drops.
 */
import { messageOf } from "../../lib/caught.ts";
import type { LogOutput } from "../../lib/runtime/logs/log-output.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";

export type AuditOutput = Pick<LogOutput, "write" | "droppedLines" | "rotate" | "close">;

export interface DeferredOutputOptions {
  /** Why the file cannot be opened now. */
  readonly cause: Error;
  /** Rejects for as long as the file cannot be opened. */
  readonly open: () => Promise<AuditOutput>;
  /** Called once, with the number of lines that were dropped until then. */
  readonly onOpen: (droppedLines: number) => void;
}

const retryMs = 5_000;

export class DeferredOutput implements AuditOutput {
  /** Why the file is not open. Undefined once it is. */
  problem: string | undefined;
  readonly #options: DeferredOutputOptions;
  #output: AuditOutput | undefined;
  #droppedLines = 0;
  #isClosed = false;

  constructor(options: DeferredOutputOptions) {
    this.#options = options;
    this.problem = options.cause.message;
    this.#retryLater();
  }

  get droppedLines(): number {
    return this.#droppedLines + (this.#output?.droppedLines ?? 0);
  }

  write(line: string, urgent: boolean): void {
    if (this.#output === undefined) this.#droppedLines++;
    else this.#output.write(line, urgent);
  }

  rotate(): void {
    this.#output?.rotate();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#output?.close();
  }

  #retryLater(): void {
    systemClock.after(retryMs, () => {
      if (!this.#isClosed) void this.#open();
    });
  }

  async #open(): Promise<void> {
    try {
      this.#output = await this.#options.open();
    } catch (error) {
      this.problem = messageOf(error);
      this.#retryLater();
      return;
    }

    this.problem = undefined;
    if (this.#isClosed) await this.#output.close();
    else this.#options.onOpen(this.#droppedLines);
  }
}
