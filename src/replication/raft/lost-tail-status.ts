/**
 * Reports a member's recovery from a lost WAL tail (raft/lost-tail.ts): in the server log, in metrics and as
 * a health problem.
 */

import type { MemberId } from "../../lib/ids.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { formatId } from "../../state/membership/member.ts";
import { requestTimeoutMs } from "../log.ts";
import type { RaftEnvironment } from "./options.ts";
import { type CheckObserver, checkingText, isChecking } from "./peer-check.ts";

const logIntervalMs = 60_000;

export interface LostTailStatusOptions
  extends Pick<RaftEnvironment, "logger" | "metrics" | "settings" | "clock"> {
  readonly peers: CheckObserver["peers"];
  readonly node: Pick<RawNode, "isRecovering" | "awaitedVoters" | "lostEnd">;
  readonly revision: () => number;
}

export class LostTailStatus {
  readonly #options: LostTailStatusOptions;
  /** When the recovery started, on the monotonic clock. Undefined if there is none. */
  #sinceMs: number | undefined;
  #logAtMs = 0;
  /** Whether the recovery has waited for a voter for longer than a request would. */
  isBlocked = false;

  constructor(options: LostTailStatusOptions) {
    this.#options = options;
  }

  /** Undefined unless this member is recovering. */
  get problem(): string | undefined {
    const { isRecovering, awaitedVoters } = this.#options.node;
    if (!isRecovering) return undefined;

    const describe = (id: MemberId) =>
      isChecking(this.#options, id)
        ? `member ${formatId(id)} (which ${checkingText})`
        : `member ${formatId(id)}`;
    const awaited = awaitedVoters.map(describe).join(" and ") || "a leader";
    return `this member may have lost the end of its WAL, and counts in no quorum while it waits for ${awaited}`;
  }

  #reportRecovered(): void {
    const { node, logger, revision } = this.#options;
    logger.info("this member has caught up after losing the end of its WAL", { revision: revision() });
    if (node.lostEnd === undefined) return;

    const text = `may have lost acknowledged writes: its log reached entry ${node.lostEnd.index}, and the cluster has continued without the last entries`;
    logger.error(`this member ${text}`);
    logger.problems?.set({ kind: "data-loss", text });
  }

  /** Must be called on every Raft tick. */
  tick(nowMs: number): void {
    const { node, logger, metrics, settings, revision } = this.#options;
    if (node.isRecovering !== (this.#sinceMs !== undefined)) {
      this.#sinceMs = node.isRecovering ? nowMs : undefined;
      metrics.recovering.set(Number(node.isRecovering));
      if (node.isRecovering) {
        metrics.walLosses.inc();
        logger.warn(this.problem!, { revision: revision() });
      } else this.#reportRecovered();
    }
    this.isBlocked =
      nowMs - (this.#sinceMs ?? nowMs) > requestTimeoutMs(settings) && node.awaitedVoters.length > 0;
    if (!this.isBlocked || nowMs < this.#logAtMs) return;
    this.#logAtMs = nowMs + logIntervalMs;

    const needsNoOperator = node.awaitedVoters.every((id) => isChecking(this.#options, id));
    if (needsNoOperator) {
      logger.warn(this.problem!, { revision: revision() });
      return;
    }

    logger.error(this.problem!, {
      revision: revision(),
      remedy:
        "start that member, or repair it if it has halted. Only if it is gone for good, run `etclite ctl member remove` for it. " +
        "If the cluster has no quorum for that, stop all members and start the one with the most data with --force-new-cluster",
    });
  }
}
