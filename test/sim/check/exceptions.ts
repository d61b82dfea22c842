/**
 * The reasons for which a recovery may lose a readable write, repeat a revision or need an operator. None of
 * them excuses a state that the history never had.
 */

/**
 * The exceptions of one fault at a time. This list is closed: a seed that needs another has found a bug. None
 * of them lets a cluster lose a write or repeat a revision.
 */
const ofOneFault = [
  /**
   * Revisions may repeat if nothing that is readable shows that there were later entries. After several
   * faults, a quorum that is unaware of its loss may also continue without a member that has them.
   */
  "unseen loss",
  /** Without a permission to lose writes, an operator is needed if a member's WAL may have lost entries. */
  "possible loss",
  /** Without `auto`, an operator is needed for a member that has lost its ID. */
  "lost ID",
  /**
   * Revisions may repeat after an operator has started an empty cluster, or forced data from before a bump.
   */
  "earlier history",
] as const;

const ofSeveralFaults = [
  /** Writes may be lost if they depend on a copy that was unreachable when a member asked for it. */
  "unreachable copy",
  /** A recovery point is no base if neither a common entry nor the member's record shows its history. */
  "unproven history",
  /** With `--recovery off`, a member does not take writes from its backup. */
  "ignored backup",
  /** A cluster member with a usable database gives up its entries after a corrupt frame, as it starts. */
  "entries after a gap",
  /** A cluster member whose WAL does not show its ID any more counts as one that has lost its disk. */
  "lost identity",
  /**
   * An operator is needed, and chooses between the writes of a rolled-back disk and those of the backup. A
   * disk that has lost both its last entries and its record of their upload looks the same.
   */
  "stale data",
  /**
   * An operator is needed if the quorum depends on a member that has no WAL, and so has lost its promises.
   */
  "lost disk",
  /**
   * An operator is needed if the voters lose entries while a member rejoins, because a learner cannot lead.
   * In a pair, that also holds if the lost entries include its promotion. If the voters continue without
   * entries that the learner has, it waits until an operator moves its data aside.
   */
  "learner",
  /**
   * An operator is needed if the quorum depends on a member whose WAL continues no intact database, or only
   * one that was never served. A database with a stale page is not replaced by a restore, or by a base that
   * ends before it.
   */
  "no base",
  /**
   * Revisions may repeat if a corrupt row blocks the bump of a cluster after a known loss. An operator is
   * needed if the other voters have no quorum without its member.
   */
  "corrupt rows",
  /** An operator is needed if another fault has hit the one attempt for which a serving member stops. */
  "spent attempt",
  /**
   * If the disk loses the record that an entry was rejected for a corrupt row, a repair applies it. The later
   * writes then get higher revisions than they had.
   */
  "lost rejection",
  /** An operator is needed to give up entries that a corrupt or empty backup should have had. */
  "corrupt backup",
] as const;

export type Exception = (typeof ofOneFault)[number] | (typeof ofSeveralFaults)[number];

export class Exceptions {
  readonly #permitted: ReadonlySet<Exception>;
  readonly #used = new Set<Exception>();

  constructor(hasOneFault: boolean) {
    this.#permitted = new Set(hasOneFault ? ofOneFault : [...ofOneFault, ...ofSeveralFaults]);
  }

  /** Those that have excused something, whether or not the members have needed that. */
  get used(): ReadonlySet<Exception> {
    return this.#used;
  }

  permits(exception: Exception): boolean {
    return this.#permitted.has(exception);
  }

  /** Returns whether the exception applies, and records it if so. */
  use(exception: Exception): boolean {
    if (!this.permits(exception)) return false;

    this.#used.add(exception);
    return true;
  }
}
