/** While this member's disk is full, finds out whether another voter still accepts writes. Sends nothing otherwise. */

import type { Clock } from "../../lib/clock.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { PeerQueries } from "../peers.ts";
import { reportsNoSpace } from "./member-status.ts";

/** Equal disks fill at about the same time, so the first polls are frequent. */
const pollIntervalMsMin = 250;
const pollIntervalMsMax = 5_000;

export interface PeerSpaceOptions {
  readonly cluster: Pick<Cluster, "localId" | "voters">;
  readonly peers: Pick<PeerQueries, "report">;
  readonly log: { readonly isLeader: boolean };
  readonly diskSpace: { readonly isFull: boolean };
  readonly clock: Pick<Clock, "monotonicMs">;
}

export class PeerSpace {
  /** False if the last poll has shown that no other voter accepts writes. */
  mayHaveSpace = true;
  readonly #options: PeerSpaceOptions;
  #nextPollMs = 0;
  #intervalMs = pollIntervalMsMin;

  constructor(options: PeerSpaceOptions) {
    this.#options = options;
  }

  /** Call once per heartbeat interval. */
  tick(nowMs: number): void {
    if (!this.#options.diskSpace.isFull) {
      this.mayHaveSpace = true;
      this.#intervalMs = pollIntervalMsMin;
    } else if (nowMs >= this.#nextPollMs) {
      void this.#poll();
    }
  }

  async #poll(): Promise<void> {
    this.#nextPollMs = Number.POSITIVE_INFINITY;
    this.mayHaveSpace = await this.#queryVoters();

    this.#nextPollMs = this.#options.clock.monotonicMs() + this.#intervalMs;
    this.#intervalMs = Math.min(2 * this.#intervalMs, pollIntervalMsMax);
  }

  async #queryVoters(): Promise<boolean> {
    const { cluster, peers, log } = this.#options;
    let isAnyFull = false;
    for (const member of cluster.voters()) {
      if (member.id === cluster.localId) continue;

      const report = await peers.report(member).catch(() => undefined);
      if (report === undefined) continue;
      if (!reportsNoSpace(member.id, report)) return true;
      isAnyFull = true;
    }

    // Silent peers may be serving on the other side of a partition, but not while this member leads.
    return !isAnyFull && !log.isLeader;
  }
}
