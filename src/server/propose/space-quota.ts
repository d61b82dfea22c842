/**
 * Enforces `--quota-backend-bytes`. A member rejects requests that would exceed the quota and raises the
 * NOSPACE alarm through the log. No member then accepts new data until the alarm is disarmed.
 *
 * Usage is the size of the store without its free pages and blocks, plus the changes buffered in memory. The
 * backend reuses or releases free space before its files exceed the quota, so that space is available without
 * defragmentation. Request costs are estimated as in etcd.
 */

import { errors } from "../../codec/errors/table.ts";
import { AlarmType } from "../../codec/gen/services.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { alarmChange } from "../../state/requests/alarm/alarm.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { BackendSizes } from "../../storage/backend/backend.ts";

export interface SpaceQuotaOptions {
  /** A negative value disables the quota. */
  readonly quotaBytes: number;
  /** Return the sizes of the current store, and of the changes that are not in it yet. */
  readonly sizes: () => BackendSizes;
  readonly bufferedBytes: () => number;
  readonly localId: MemberId;
  readonly logger: Logger;
  readonly propose: (request: ProposedRequest, done: ProposalDone<unknown>) => void;
}

export class SpaceQuota {
  readonly #options: SpaceQuotaOptions;
  /** Callbacks waiting for the alarm proposal in flight. */
  #waiting: (() => void)[] | undefined;
  /** Whether data was accepted that `checkOverrun` has not seen in the store yet. */
  #isUnchecked = false;

  constructor(options: SpaceQuotaOptions) {
    this.#options = options;
  }

  get usedBytes(): number {
    const { inUseBytes, slackBytes = 0 } = this.#options.sizes();
    return inUseBytes + slackBytes + this.#options.bufferedBytes();
  }

  /** The unused part of the quota; Infinity if the quota is disabled. */
  get leftBytes(): number {
    const { quotaBytes } = this.#options;
    return quotaBytes < 0 ? Number.POSITIVE_INFINITY : quotaBytes - this.usedBytes;
  }

  logQuota(): void {
    const { quotaBytes, logger } = this.#options;
    const bytes = { "quota-name": "v3-applier", "quota-size-bytes": quotaBytes };
    if (quotaBytes < 0) logger.info("disabled backend quota", bytes);
    else logger.info("enabled backend quota", { ...bytes, "quota-size": humanBytes(quotaBytes) });
  }

  hasSpaceFor(addedBytes: number): boolean {
    const { quotaBytes } = this.#options;
    if (addedBytes === 0 || quotaBytes < 0) return true;
    const hasSpace = this.usedBytes + addedBytes < quotaBytes;
    this.#isUnchecked = hasSpace;
    return hasSpace;
  }

  /**
   * Raises NOSPACE if accepted data took more space than estimated, and the store exceeds the quota. Call
   * periodically. Deletions also add to the store until they are compacted, but do not cause the alarm.
   */
  checkOverrun(): void {
    const { quotaBytes, sizes, bufferedBytes } = this.#options;
    if (!this.#isUnchecked) return;
    const isOver = sizes().totalBytes > quotaBytes;
    this.#isUnchecked = !isOver && bufferedBytes() > 0;
    if (isOver) this.raiseAlarm(() => {});
  }

  /** Raises NOSPACE for this member and calls `then` when the proposal has been applied or has failed. */
  raiseAlarm(then: () => void): void {
    if (this.#waiting !== undefined) {
      this.#waiting.push(then);
      return;
    }
    this.#waiting = [then];
    const { quotaBytes, localId, logger, propose } = this.#options;
    logger.warn("message exceeded backend quota; raising alarm", {
      "quota-size-bytes": quotaBytes,
      "quota-size": humanBytes(quotaBytes),
      error: errors.noSpace.text,
    });
    propose(alarmChange("ACTIVATE", localId, AlarmType.NOSPACE), () => {
      const waiting = this.#waiting ?? [];
      this.#waiting = undefined;
      for (const callback of waiting) callback();
    });
  }
}
