/**
 * Detects a follower that receives heartbeats but no entries, for example over a link that drops large
 * packets. A heartbeat's commit index is limited to the entries that the follower has, so the cluster appears
 * idle to it. A linearizable read shows the difference.
 */
import { noMember, type RaftIndex } from "../../lib/ids.ts";
import type { ReplicatedLog } from "../../replication/log.ts";

/** Counts polls instead of time, so that a suspended host does not report a problem when it resumes. */
const stalledPollsMax = 4;

export interface CatchUpCheckOptions {
  readonly log: Pick<ReplicatedLog, "leader" | "isLeader" | "readIndex" | "incomingSnapshot">;
  readonly machine: { readonly appliedIndex: RaftIndex };
}

export class CatchUpCheck {
  readonly #options: CatchUpCheckOptions;
  #polledIndex: RaftIndex | undefined;
  #polledSnapshot: object | undefined;
  /** The polls without progress since an entry was applied or a read succeeded. */
  #stalledPolls = 0;
  #isReading = false;

  constructor(options: CatchUpCheckOptions) {
    this.#options = options;
  }

  get problem(): string | undefined {
    if (!this.#isIdleFollower || this.#stalledPolls <= stalledPollsMax) return undefined;
    return `cannot catch up with the leader, and remains at index ${this.#polledIndex}`;
  }

  get #isIdleFollower(): boolean {
    const { log, machine } = this.#options;
    const isFollower = log.leader !== noMember && !log.isLeader;
    return isFollower && machine.appliedIndex === this.#polledIndex;
  }

  /** Call every few seconds. Sends nothing while entries are being applied. */
  poll(): void {
    const { appliedIndex } = this.#options.machine;
    const { incomingSnapshot } = this.#options.log;
    // A silent transfer times out. Its first poll counts, so that transfers that keep failing are reported.
    const isTransferring = incomingSnapshot !== undefined && incomingSnapshot === this.#polledSnapshot;
    this.#polledSnapshot = incomingSnapshot;

    if (appliedIndex !== this.#polledIndex) {
      this.#polledIndex = appliedIndex;
      this.#stalledPolls = 0;
    } else if (this.#isIdleFollower && !isTransferring) {
      this.#stalledPolls++;
      if (!this.#isReading) this.#read();
    }
  }

  #read(): void {
    const completed = (isCurrent: boolean) => {
      this.#isReading = false;
      if (isCurrent) this.#stalledPolls = 0;
    };
    this.#isReading = true;
    this.#options.log.readIndex(
      () => completed(true),
      () => completed(false),
    );
  }
}
