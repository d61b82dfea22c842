/** Loads membership, alarms, auth state and leases from a store into memory. */

import { type ConfState, emptyConfState } from "../codec/raftpb/entry.ts";
import type { Clock } from "../lib/clock.ts";
import type { ClusterId, MemberId } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { Steps } from "../lib/steps.ts";
import { confirmRead } from "../runtime/disk/confirm-read.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { AuthState, authBuckets } from "./auth/auth-state.ts";
import { CooperativeScheduler } from "./cooperative-scheduler.ts";
import { Lessor, leaseBucket } from "./lease/lessor.ts";
import { Cluster, membershipBuckets } from "./membership/cluster.ts";
import { confStateFromJson, confStateKey, metaBucket } from "./membership/conf-state-row.ts";
import { formatId } from "./membership/member.ts";
import type { CacheLimits } from "./mvcc/overlay/layers.ts";
import { MvccStore } from "./mvcc/store.ts";
import { Alarms, alarmBucket } from "./requests/alarm/alarms.ts";
import { detectDowngrade } from "./requests/cluster/detect-downgrade.ts";

interface InMemoryState {
  readonly cluster: Cluster;
  readonly alarms: Alarms;
  readonly lessor: Lessor;
  readonly auth: AuthState;
}

/** The replicated state of a member, as it was stored. */
export interface LoadedState extends InMemoryState {
  readonly store: MvccStore;
  /** The configuration at the applied index. */
  readonly confState: ConfState;
}

export interface StoreSettings extends CacheLimits {
  /** Set for an embedded server, whose deletions retire the key's own lease. */
  readonly hasExpiryTimes?: boolean | undefined;
}

export interface OpenStateOptions {
  readonly clusterId: ClusterId;
  readonly localId: MemberId;
  readonly maxLearners: number;
  readonly minLeaseTtlSeconds: number;
  readonly settings: StoreSettings;
  readonly logger: Logger;
}

/**
 * Loads the state that `backend` holds.
 * @throws BootstrapError if the cluster version is newer than this server.
 */
export function* openState(backend: Backend, options: OpenStateOptions): Steps<LoadedState> {
  const lessor = new Lessor({ minTtlSeconds: options.minLeaseTtlSeconds });
  const cluster = new Cluster(options.clusterId, options.localId, options.maxLearners);
  const state = { cluster, lessor, alarms: new Alarms(), auth: new AuthState() };
  const store = createStore(backend, lessor, options.settings);
  const confState = (yield* loadState(store, state, options.logger)) ?? emptyConfState;
  return { ...state, store, confState };
}

export function createStore(backend: Backend, lessor: Lessor, settings: StoreSettings): MvccStore {
  const ownLeases = settings.hasExpiryTimes ? lessor : undefined;
  return new MvccStore({ ...settings, backend, leases: lessor, ownLeases });
}

/**
 * Replaces the contents of `into` with the stored state. Returns the stored Raft configuration, or undefined
 * if no entry was ever applied.
 * @throws BootstrapError if the cluster version is newer than this server.
 */
export function* loadState(
  store: Pick<MvccStore, "readMeta" | "loadRetiredLeases">,
  into: InMemoryState,
  logger: Logger,
): Steps<ConfState | undefined> {
  const { members, removed, cluster } = membershipBuckets;
  const confStateRow = (yield* store.readMeta(metaBucket)).get(confStateKey);
  const confState = confStateRow && confStateFromJson(confStateRow);
  into.cluster.load(
    yield* store.readMeta(members),
    yield* store.readMeta(removed),
    yield* store.readMeta(cluster),
    confState,
  );
  for (const { id, mismatch, row } of into.cluster.rowMismatches) {
    const fields = { "member-id": formatId(id), "member-name": row?.name, "member-peer-urls": row?.peerUrls };
    logger.warn(`a member ${mismatch}; using the Raft configuration`, fields);
  }
  detectDowngrade(into.cluster.version);
  into.alarms.load(yield* store.readMeta(alarmBucket));
  into.auth.load(
    yield* store.readMeta(authBuckets.auth),
    yield* store.readMeta(authBuckets.users),
    yield* store.readMeta(authBuckets.roles),
  );
  yield* into.lessor.load(yield* store.readMeta(leaseBucket));
  yield* store.loadRetiredLeases();
  return confState;
}

/**
 * Runs `openState` or `loadState` in time slices, and repeats it to confirm an error. Rejects with an
 * EtcdError.
 */
export function loadConfirmed<T>(backend: Backend, clock: Clock, load: () => Steps<T>): Promise<T> {
  const options = { clock, dropCaches: () => backend.dropCaches?.() };
  return confirmRead(() => new CooperativeScheduler(clock).toPromise(load()), options);
}
