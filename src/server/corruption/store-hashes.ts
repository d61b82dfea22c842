/** Hashes of this member's store, for clients (Hash and HashKV) and for peers. */

import type { Clock } from "../../lib/clock.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import { authBuckets } from "../../state/auth/auth-state.ts";
import { leaseBucket } from "../../state/lease/lessor.ts";
import { membershipBuckets } from "../../state/membership/cluster.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import { alarmBucket } from "../../state/requests/alarm/alarms.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { PeerHash } from "../peers.ts";

/** The buckets that Hash covers in addition to the keys. As in etcd, that is all of them. */
const hashedBuckets = [
  leaseBucket,
  alarmBucket,
  membershipBuckets.members,
  membershipBuckets.removed,
  membershipBuckets.cluster,
  metaBucket,
  ...Object.values(authBuckets),
];

export interface StoreHashesOptions {
  readonly machine: StateMachine;
  readonly clock: Clock;
  readonly metrics: Pick<ServerMetrics, "hashSeconds" | "hashRevisionSeconds">;
}

export class StoreHashes {
  readonly #options: StoreHashesOptions;

  constructor(options: StoreHashesOptions) {
    this.#options = options;
  }

  /** Hashes all buckets. */
  *all(): DiskSteps<{ hash: number; revision: number }> {
    const { machine, clock, metrics } = this.#options;
    const { store } = machine.storage;
    const { revision } = store;
    const startMs = clock.monotonicMs();
    const hash = yield* store.hash(hashedBuckets);
    metrics.hashSeconds.observe((clock.monotonicMs() - startMs) / 1000);
    return { hash, revision };
  }

  /**
   * Hashes the keys up to `revision`; 0 means the current revision. The result's `revision` is the current
   * one.
   * @throws EtcdError `compacted` or `futureRev`.
   */
  *keys(revision: number): DiskSteps<PeerHash> {
    const { machine, clock, metrics } = this.#options;
    const { store, hashes } = machine.storage;
    const cached = hashes.at(revision);
    if (cached) return { ...cached, revision: store.revision };
    const startMs = clock.monotonicMs();
    const result = yield* store.hashByRevision(revision);
    metrics.hashRevisionSeconds.observe((clock.monotonicMs() - startMs) / 1000);
    return result;
  }

  /** Runs `keys` for a peer. */
  forPeer(revision: number): Promise<PeerHash> {
    return this.#options.machine.scheduler.toPromise(this.keys(revision));
  }
}
