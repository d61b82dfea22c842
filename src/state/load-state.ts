/** Loads membership, alarms, auth state and leases from a store into memory. */
import { type AuthState, authBuckets } from "../auth/auth-state.ts";
import { type Lessor, leaseBucket } from "../lease/lessor.ts";
import type { Logger } from "../lib/logger.ts";
import type { ConfState } from "../lib/raft-entry.ts";
import type { Steps } from "../lib/steps.ts";
import { type Cluster, membershipBuckets } from "../membership/cluster.ts";
import { confStateFromJson, confStateKey, metaBucket } from "../membership/conf-state-row.ts";
import { formatId } from "../membership/member.ts";
import type { KeyValueStore } from "../mvcc/types.ts";
import { type Alarms, alarmBucket } from "../requests/alarm/alarms.ts";
import { detectDowngrade } from "../requests/cluster/detect-downgrade.ts";

export interface InMemoryState {
  readonly cluster: Cluster;
  readonly alarms: Alarms;
  readonly lessor: Lessor;
  readonly auth: AuthState;
}

/**
 * Replaces the contents of `into` with the stored state. Returns the stored Raft configuration, or undefined
 * if no entry was ever applied.
 * @throws BootstrapError if the cluster version is newer than this server.
 */
export function* loadState(
  store: Pick<KeyValueStore, "readMeta">,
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
    logger.at("state/load-state.ts").warn(`a member ${mismatch}; using the Raft configuration`, fields);
  }
  detectDowngrade(into.cluster.version);
  into.alarms.load(yield* store.readMeta(alarmBucket));
  into.auth.load(
    yield* store.readMeta(authBuckets.auth),
    yield* store.readMeta(authBuckets.users),
    yield* store.readMeta(authBuckets.roles),
  );
  yield* into.lessor.load(yield* store.readMeta(leaseBucket));
  return confState;
}
