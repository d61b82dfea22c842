/**
 * Decides whether an outage affects only this member. Its clients should then move on to another member. Otherwise they have
 * nowhere to go, and should wait. The verdict never affects safety.
 */

export interface OutageConfig {
  readonly electionTicks: number;
  /** The request timeout. */
  readonly requestTicks: number;
}

export class Outage {
  readonly #config: OutageConfig;
  #ticks = 0;
  /** The first and the latest tick of an uninterrupted series of signs that a leader is using the store. */
  #signs: { readonly first: number; readonly latest: number } | undefined;
  /** For how long neither the store nor any peer has responded. */
  #silentTicks = 0;

  constructor(config: OutageConfig) {
    this.#config = config;
  }

  /** The signs must last, because the members do not all notice the end of a common outage at the same time. */
  get isLocal(): boolean {
    const { electionTicks, requestTicks } = this.#config;
    const { first = 0, latest = 0 } = this.#signs ?? {};
    return latest - first >= electionTicks || this.#silentTicks >= requestTicks;
  }

  tick(hasLeader: boolean): void {
    this.#ticks++;
    this.#silentTicks++;
    if (hasLeader || this.#ticks - (this.#signs?.latest ?? 0) > this.#config.electionTicks)
      this.#signs = undefined;
  }

  /** Call while the store responds or no other member is listed, and for each message from a peer. */
  notIsolated(): void {
    this.#silentTicks = 0;
  }

  /** Call when another member has completed a call as the leader. Returns true for the first sign of a series. */
  leaderProgressed(): boolean {
    const isFirst = this.#signs === undefined;
    this.#signs = { first: this.#signs?.first ?? this.#ticks, latest: this.#ticks };
    return isFirst;
  }
}
