/**
 * Compares a learner's hash with the leader's for a promotion. Raft cannot detect a difference: after the
 * voters were reverted to a disk image, they reuse terms and indexes that the learner holds with other
 * entries.
 *
 * A difference raises no CORRUPT alarm, which would block all writes for a member that serves none.
 */
import type { Clock } from "../../lib/clock.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { LostDataError } from "../../lib/lost-data-error.ts";
import { quorumOf } from "../../lib/quorum.ts";
import { formatId, type Member } from "../../state/membership/member.ts";
import type { PeerComparison } from "./compare-with-peer.ts";

/** How long a promotion waits for the comparison. kubeadm abandons each attempt after 2 s. */
const waitMs = 1_500;
/** How long a result is reused. Clients retry several times a second, and each comparison reads all data. */
const reuseMsMax = 300_000;

export interface LearnerCheckOptions {
  readonly compare: (peer: Member) => Promise<PeerComparison>;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly logger: Logger;
}

interface Attempt {
  readonly connectedSinceMs: number;
  readonly isEqual: Promise<boolean>;
  /** Infinite while the comparison runs. */
  expiresMs: number;
  /** The number of earlier attempts over the same connection. */
  readonly retries: number;
}

export class LearnerCheck {
  readonly #options: LearnerCheckOptions;
  readonly #attempts = new Map<MemberId, Attempt>();

  constructor(options: LearnerCheckOptions) {
    this.#options = options;
  }

  /**
   * On the leader: resolves with whether the learner is known to have the same keys. A comparison that takes
   * longer than a client waits continues: the result is undefined, and a later call gets the outcome.
   * @param connectedSinceMs Identifies the connection. After a reconnection, the learner may have other data.
   */
  async matches(learner: Member, connectedSinceMs: number): Promise<boolean | undefined> {
    const { isEqual } = this.#attemptFor(learner, connectedSinceMs);
    const timeout = Promise.withResolvers<undefined>();
    const timer = this.#options.clock.after(waitMs, () => timeout.resolve(undefined));
    return Promise.race([isEqual, timeout.promise]).finally(() => timer.cancel());
  }

  /**
   * On a learner: returns an error if its keys differ from those of a quorum of the voters, so that one
   * corrupt voter cannot cause it.
   */
  async findDivergence(voters: readonly Member[]): Promise<LostDataError | undefined> {
    const comparisons = await Promise.all(voters.map((voter) => this.#options.compare(voter)));
    const reasons = comparisons.flatMap((one) => (one.result === "differs" ? [one.reason] : []));
    if (reasons.length < quorumOf(voters.length)) return undefined;
    return new LostDataError(`this learner's data differs from the voters': ${reasons[0]}`);
  }

  #attemptFor(learner: Member, connectedSinceMs: number): Attempt {
    const { clock, compare } = this.#options;
    const startMs = clock.monotonicMs();
    const known = this.#attempts.get(learner.id);
    const previous = known?.connectedSinceMs === connectedSinceMs ? known : undefined;
    if (previous !== undefined && startMs < previous.expiresMs) return previous;

    const retries = previous === undefined ? 0 : previous.retries + 1;
    const isEqual = compare(learner).then((comparison) => {
      const endMs = clock.monotonicMs();
      const backoffMs = Math.min((endMs - startMs) * (2 ** Math.min(retries, 20) - 1), reuseMsMax);
      attempt.expiresMs = endMs + (comparison.result === "unknown" ? backoffMs : reuseMsMax);
      this.#log(learner, comparison);
      return comparison.result === "equal";
    });
    const attempt: Attempt = { connectedSinceMs, isEqual, expiresMs: Number.POSITIVE_INFINITY, retries };
    this.#attempts.set(learner.id, attempt);
    return attempt;
  }

  #log(learner: Member, comparison: PeerComparison): void {
    if (comparison.result === "equal") return;
    const { logger } = this.#options;
    const id = formatId(learner.id);
    const fields = { "member-id": id, reason: comparison.reason };
    const replace = `run \`etclite ctl member remove ${id}\`, and add the learner again with an empty data directory`;

    if (comparison.result === "differs") {
      logger.error("a learner's data differs from the leader's", {
        ...fields,
        remedy: replace,
      });
    } else {
      const remedy = `retry; if that keeps failing, ${replace}`;
      logger.warn("a learner's hash could not be compared with the leader's", { ...fields, remedy });
    }
  }
}
