/**
 * Monitors the store as it approaches its quota. Every member logs a warning, and defragments if that helps.
 * With `--auto-compaction-near-quota` the leader also compacts the older half of the history, repeating until
 * the store is well below the quota or has no history left, and disarms the NOSPACE alarm once there is
 * space. If the disk would fill before the quota is reached, the disk is the limit.
 *
 * History is compacted by halves because a synced watcher needs none, and one that reconnects quickly needs
 * only the most recent part.
 */

import { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import type { Logger } from "../../lib/logger.ts";
import { dayMs } from "../../lib/scales.ts";
import type { AutoCompactor } from "./auto-compactor.ts";

export interface NearQuotaOptions {
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly logger: Logger;
  /** Whether history may be compacted to free space. */
  readonly compacts: boolean;
  /** A negative value disables the quota. */
  readonly quotaBytes: number;
  readonly usedBytes: () => number;
  /** Returns the part of `usedBytes` that a defragmentation would free. */
  readonly slackBytes: () => number;
  readonly defragment: () => Promise<void>;
  /** Raises NOSPACE if the last writes took the store over the quota. */
  readonly checkOverrun: () => void;
  /** Returns the number of bytes by which the store can grow before the disk is full; Infinity if unknown. */
  readonly spareBytes: () => number;
  readonly isLeader: () => boolean;
  readonly revision: () => number;
  readonly compactRevision: () => number;
  /** Proposes a compaction and resolves when the space has been freed. */
  readonly compact: (revision: number) => Promise<void>;
  /** Whether a NOSPACE alarm is blocking writes. */
  readonly hasAlarm: () => boolean;
  /** Disarms NOSPACE, regardless of which member raised it. */
  readonly disarmAlarm: () => Promise<void>;
}

const checkIntervalMs = 1_000;
/**
 * Fractions of the quota: compaction starts at `nearQuotaRatio`, and NOSPACE is disarmed below `disarmRatio`.
 */
const nearQuotaRatio = 0.8;
const disarmRatio = 0.9;
/**
 * If compacting all history was not enough, the store must grow by this fraction of the limit before the next
 * attempt.
 */
const minGrowthRatio = 0.02;
/** A defragmentation must free this fraction of the quota, and at least double the space that is left. */
const minSlackRatio = 0.05;
/** Delay before a failed defragmentation is repeated. */
const defragmentRetryMs = 3_600_000;

export function watchQuota(options: NearQuotaOptions): AutoCompactor | undefined {
  return options.quotaBytes < 0 ? undefined : new QuotaMonitor(options);
}

class QuotaMonitor implements AutoCompactor {
  readonly #options: NearQuotaOptions;
  #timer: Timer | undefined;
  #isStopped = false;
  #warnedMs: number | undefined;
  /** Bytes in use after the last compaction that removed all history. */
  #withoutHistoryBytes = 0;
  /** No defragmentation starts before this time. Infinite while one is running. */
  #defragmentFromMs = 0;

  constructor(options: NearQuotaOptions) {
    this.#options = options;
    this.#scheduleCheck();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #scheduleCheck(): void {
    if (this.#isStopped) return;
    this.#timer = this.#options.clock.after(checkIntervalMs, () => {
      this.#check().then(() => this.#scheduleCheck());
    });
  }

  async #check(): Promise<void> {
    const { compacts, quotaBytes, usedBytes, spareBytes, isLeader, logger } = this.#options;
    const used = usedBytes();
    this.#options.checkOverrun();
    void this.#defragmentIfWorthwhile(used);
    this.#warn(used >= nearQuotaRatio * quotaBytes, used);
    if (!compacts || !isLeader()) return;
    try {
      const limit = Math.min(quotaBytes, used + spareBytes());
      if (used >= nearQuotaRatio * limit) await this.#compactHistory(used, limit);
      if (this.#options.hasAlarm() && usedBytes() < disarmRatio * quotaBytes)
        await this.#options.disarmAlarm();
    } catch (error) {
      if (!this.#isStopped) {
        logger.warn("failed to free space below the quota", { error: EtcdError.from(error).message });
      }
    }
  }

  async #defragmentIfWorthwhile(used: number): Promise<void> {
    const { quotaBytes, slackBytes, defragment, clock, logger } = this.#options;
    const isWorthwhile = slackBytes() >= Math.max(minSlackRatio * quotaBytes, quotaBytes - used);
    if (!isWorthwhile || clock.monotonicMs() < this.#defragmentFromMs) return;
    logger.info("defragmenting because the database is near its quota", { bytes: slackBytes() });
    this.#defragmentFromMs = Number.POSITIVE_INFINITY;
    try {
      await defragment();
      this.#defragmentFromMs = 0;
    } catch (error) {
      this.#defragmentFromMs = clock.monotonicMs() + defragmentRetryMs;
      if (!this.#isStopped) logger.warn("failed to defragment", { error: (error as Error).message });
    }
  }

  async #compactHistory(used: number, limit: number): Promise<void> {
    const { usedBytes, revision, compactRevision, compact, hasAlarm, logger } = this.#options;
    const current = revision();
    const oldest = Math.max(0, compactRevision());
    // While the alarm blocks growth, only compacting deleted keys can free space.
    const isWorthwhile = hasAlarm() || used >= this.#withoutHistoryBytes + minGrowthRatio * limit;
    if (current <= oldest || !isWorthwhile) return;
    const target = hasAlarm() ? current : oldest + Math.ceil((current - oldest) / 2);
    logger.info("compacting because the database is near its quota", {
      revision: target,
      "current-revision": current,
      "in-use": humanBytes(used),
      limit: humanBytes(limit),
    });
    await compact(target);
    this.#withoutHistoryBytes = target === current ? usedBytes() : 0;
  }

  #warn(isNear: boolean, used: number): void {
    const { clock, quotaBytes, compacts, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    const text = isNear
      ? `its database uses ${humanBytes(used)} of the quota of ${humanBytes(quotaBytes)}`
      : undefined;
    logger.problems?.set({ kind: "quota-near", text });

    const hasWarnedToday = this.#warnedMs !== undefined && nowMs - this.#warnedMs < dayMs;
    if (isNear && !hasWarnedToday) {
      this.#warnedMs = nowMs;
      logger.warn("database is near its quota; writes will be rejected at the quota", {
        "in-use-bytes": used,
        "in-use": humanBytes(used),
        "quota-size": humanBytes(quotaBytes),
        ...(!compacts && {
          advice: "compact, raise --quota-backend-bytes, or use --auto-compaction-near-quota",
        }),
      });
    }
  }
}
