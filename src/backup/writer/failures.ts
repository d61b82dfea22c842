/** Tracks consecutive target failures, with exponential backoff for both retries and log messages. */

import { messageOf } from "../../lib/caught.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Counter } from "../../lib/metrics.ts";
import { BackupKeyError } from "../read-files.ts";

const backoffMsMax = 60_000;
const logIntervalMsMax = 60 * 60_000;

/** The delay before the next attempt, after `failures` in a row. */
export const uploadBackoffMs = (failures: number): number =>
  Math.min(1000 * 2 ** (failures - 1), backoffMsMax);

export class Failures {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #counter: Counter;
  #count = 0;
  #sinceMs = 0;
  #retryAtMs = 0;
  #logAtMs = 0;
  #logIntervalMs = 0;
  #last: unknown;

  constructor(clock: Clock, logger: Logger, counter: Counter) {
    this.#clock = clock;
    this.#logger = logger;
    this.#counter = counter;
  }

  /** The latest error, until the next success. */
  get message(): string | undefined {
    return this.#count === 0 ? undefined : messageOf(this.#last);
  }

  /** Whether the next retry is not due yet. */
  get isBackingOff(): boolean {
    return this.#clock.monotonicMs() < this.#retryAtMs;
  }

  /** Records a failure. Repeated reports of the same error object count once. */
  failed(error: unknown): void {
    if (error === this.#last) return;
    this.#last = error;
    const nowMs = this.#clock.monotonicMs();
    if (this.#count === 0) this.#sinceMs = nowMs;
    this.#count++;
    this.#counter.inc();
    this.#retryAtMs = nowMs + uploadBackoffMs(this.#count);
    if (nowMs < this.#logAtMs) return;
    this.#logIntervalMs = Math.min(Math.max(this.#logIntervalMs * 2, backoffMsMax), logIntervalMsMax);
    this.#logAtMs = nowMs + this.#logIntervalMs;
    const fields = { error: messageOf(error), failures: this.#count };
    if (error instanceof BackupKeyError) {
      this.#logger.error(
        "failed to back up; restart with the backup's key, or with a new --backup-to",
        fields,
      );
    } else this.#logger.warn("failed to back up; trying again", fields);
  }

  succeeded(): void {
    if (this.#count === 0) return;
    const seconds = Math.round((this.#clock.monotonicMs() - this.#sinceMs) / 1000);
    this.#logger.info("backing up again", { failures: this.#count, "after-seconds": seconds });
    this.#count = 0;
    this.#retryAtMs = 0;
    this.#logAtMs = 0;
    this.#logIntervalMs = 0;
    this.#last = undefined;
  }
}
