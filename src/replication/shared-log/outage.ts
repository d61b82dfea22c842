/**
 * Decides whether an outage affects only this member. Its clients should then move on to another member.
 * Otherwise they have nowhere to go, and should wait. The verdict never affects safety.
 *
 * The outage is local if a leader keeps using the store while this member has no leader, or if this member
 * reaches nothing at all.
 */

export interface OutageConfig {
  readonly electionTicks: number;
  /** The request timeout. */
  readonly requestTicks: number;
}

export class Outage {
  readonly #config: OutageConfig;
  #ticks = 0;
  /**
   * The period in which `leaderProgressed` was called at least once per election timeout, while this member
   * had no leader.
   */
  #leaderProgress: { readonly firstTick: number; readonly latestTick: number } | undefined;
  /** For how long neither the store nor any peer has responded. */
  #silentTicks = 0;

  constructor(config: OutageConfig) {
    this.#config = config;
  }

  get isLocal(): boolean {
    const { electionTicks, requestTicks } = this.#config;
    const { firstTick = 0, latestTick = 0 } = this.#leaderProgress ?? {};

    // The progress must last, because the members do not all notice the end of a common outage at the same
    // time.
    const othersHaveLeader = latestTick - firstTick >= electionTicks;
    const isIsolated = this.#silentTicks >= requestTicks;
    return othersHaveLeader || isIsolated;
  }

  /** Call once per heartbeat interval. */
  tick(hasLeader: boolean): void {
    this.#ticks++;
    this.#silentTicks++;

    const ticksWithoutProgress = this.#ticks - (this.#leaderProgress?.latestTick ?? 0);
    const hasProgressEnded = ticksWithoutProgress > this.#config.electionTicks;
    if (hasLeader || hasProgressEnded) this.#leaderProgress = undefined;
  }

  /** Call while the store responds or no other member is listed, and for each message from a peer. */
  notIsolated(): void {
    this.#silentTicks = 0;
  }

  /**
   * Call when a new record or a heartbeat shows that another member has completed a call to the store as the
   * leader. Returns true if that starts a period of progress.
   */
  leaderProgressed(): boolean {
    const earlier = this.#leaderProgress;
    this.#leaderProgress = { firstTick: earlier?.firstTick ?? this.#ticks, latestTick: this.#ticks };
    return earlier === undefined;
  }
}
