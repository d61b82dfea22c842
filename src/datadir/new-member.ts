/**
 * Creates the data directory of a member of a new cluster: the caller fills the database, and this adds the
 * WAL.
 */

import { dirname } from "node:path";
import { encodeLogMetadata } from "../codec/log-metadata.ts";
import { type ConfState, emptyConfState } from "../codec/raftpb/entry.ts";
import { goQuote } from "../lib/go-quote.ts";
import { noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import { encodeUtf8 } from "../lib/utf8.ts";
import { initialMembers, sha1 } from "../replication/initial-members.ts";
import { membershipBuckets } from "../state/membership/cluster.ts";
import { confStateRow } from "../state/membership/conf-state-row.ts";
import { computeClusterId, formatId, type Member, memberToJson } from "../state/membership/member.ts";
import type { MetaChange } from "../storage/backend/backend.ts";
import { createWal } from "./create-wal.ts";
import type { MemberDirs } from "./layout.ts";
import { recordForcedStart } from "./open-data.ts";
import { stageMember } from "./staging.ts";

export interface NewMemberOptions extends MemberDirs {
  /** Name of the member that will use the data directory. */
  readonly name: string;
  /** The new cluster: each member's peer URLs by its name, sorted. */
  readonly initialCluster: ReadonlyMap<string, readonly string[]>;
  readonly initialClusterToken: string;
  /** Whether the server restores itself. */
  readonly isAutomatic?: boolean;
  /** Whether an operator's restore may set existing data aside. An automatic one always may. */
  readonly replacesData?: boolean | undefined;
}

export interface NewCluster {
  readonly members: readonly Member[];
  readonly local: Member;
  readonly confState: ConfState;
}

/** Describes a backend that has been populated. */
export interface FilledStore {
  readonly cluster: NewCluster;
  /** The backend's applied index, where the WAL starts. */
  readonly index: RaftIndex;
  readonly term: Term;
  /** The term of the hard state. Unlike `term`, it gives no advantage in an election. Default: `term`. */
  readonly currentTerm?: Term;
}

/**
 * Creates the cluster that the flags describe. `data` identifies the restored state and is mixed into the
 * IDs, so members restored from different states form different clusters.
 */
export type ClusterFactory = (data?: string) => NewCluster;

/**
 * Creates the data directory and returns the local member. `fillStore` creates the database, with the new
 * cluster's members, in `storeDir`. All slow work belongs in `fillStore`, because the data directory is
 * marked as incomplete only while it is being staged (staging.ts).
 */
export function createMemberDir(
  options: NewMemberOptions,
  logger: Logger,
  fillStore: (storeDir: string, createCluster: ClusterFactory) => Promise<FilledStore>,
): Promise<Member> {
  const makeCluster = (data?: string) => newCluster(options, data);
  return stageMember(
    { ...options, replaces: options.isAutomatic || options.replacesData },
    options.isAutomatic ? "automatic restore" : "restore",
    async ({ store, log, prepareWal }) => {
      // Report invalid flags before the slow work.
      makeCluster();
      const filled = await fillStore(store, makeCluster);
      announceMembers(filled.cluster, logger);
      // A forgotten --force-new-cluster would remove the other restored members, with the writes that they
      // have accepted since. It acts only if none of them responds: see recovery/decide-force.ts.
      if (filled.cluster.members.length > 1) await recordForcedStart(dirname(store), "forced");
      const dirs = await prepareWal();
      if (dirs.length > 0) logger.warn("quarantined the old data", { dirs });
      await createWalFor(log, filled);
      return filled.cluster.local;
    },
  );
}

function newCluster(
  { initialCluster, initialClusterToken: token, name }: NewMemberOptions,
  data: string | undefined,
): NewCluster {
  const members = initialMembers(initialCluster, data === undefined ? token : `${token} ${data}`);
  const local = members.find((member) => member.name === name);
  if (local === undefined) {
    throw new Error(`couldn't find local name ${goQuote(name)} in the initial cluster configuration`);
  }
  return { members, local, confState: { ...emptyConfState, voters: members.map(({ id }) => id) } };
}

/** Returns the backend rows for the cluster's members and Raft configuration. */
export function clusterRows({ members, confState }: NewCluster): readonly MetaChange[] {
  const rows = members.map((member) => {
    return {
      bucket: membershipBuckets.members,
      key: formatId(member.id),
      value: encodeUtf8(memberToJson(member)),
    };
  });
  return [...rows, confStateRow(confState)];
}

/** Logs the cluster and member IDs, which must match those of the other members. */
function announceMembers({ members, local }: NewCluster, logger: Logger): void {
  const clusterId = computeClusterId(
    sha1,
    members.map(({ id }) => id),
  );
  for (const { id, peerUrls, isLearner } of members) {
    logger.info("added member", {
      "cluster-id": formatId(clusterId),
      "local-member-id": formatId(local.id),
      "added-peer-id": formatId(id),
      "added-peer-peer-urls": peerUrls,
      "added-peer-is-learner": isLearner,
    });
  }
}

function createWalFor(dir: string, { cluster, index, term, currentTerm = term }: FilledStore): Promise<void> {
  const { members, local, confState } = cluster;
  const ids = members.map(({ id }) => id);
  return createWal(dir, {
    metadata: encodeLogMetadata({ nodeId: local.id, clusterId: computeClusterId(sha1, ids) }),
    snapshot: { index, term, confState },
    entries: [],
    hardState: { term: currentTerm, vote: noMember, commit: index },
  });
}
