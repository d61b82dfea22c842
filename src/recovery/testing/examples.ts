/**
 * Builds the facts of a member whose data ends at entry 10 and revision 100. Its backup may reach entry 20
 * and revision 200.
 */

import type { HistoryState, Staleness } from "../../datadir/history-state.ts";
import type { ClusterId, RaftIndex } from "../../lib/ids.ts";
import type { VoterData } from "../../replication/raft/start/bootstrap.ts";
import type {
  BackupState,
  Comparison,
  Facts,
  Failed,
  MemberState,
  OwnResult,
  Policy,
  Serving,
} from "../facts.ts";
import { initialFacts } from "../loop.ts";

export const policy: Policy = {
  onEmpty: "restore",
  onStale: "wait",
  mayRepair: false,
  mayLose: false,
  mayRejoin: false,
  isListedAlone: true,
  asksPeers: false,
  mayWait: true,
  ownsProcess: true,
};

export const soleVoter: VoterData = {
  index: 10,
  term: 2,
  revision: 100,
  appliedRevision: 100,
  clusterId: 1n as ClusterId,
  memberNames: ["a"],
  isForced: false,
  isSoleVoter: true,
  hasWitness: false,
};
export const clusterVoter: VoterData = { ...soleVoter, isSoleVoter: false };

export const staleness: Staleness = { reason: "the backup is ahead", backupRevision: 200, requiredIndex: 20 };
export const since = { index: 10, revision: 100, idleRevision: 100 };
export const uncompared: HistoryState = { kind: "uncompared", since };
export const behind: HistoryState = { kind: "behind", since, staleness, isSoleVoter: true };

/** A history that ends at `revision`, with ten revisions per entry. */
export const historyTo = (revision: number): Comparison["ofCluster"][number] => ({
  end: { timeline: `to ${revision}`, index: (revision / 10) as RaftIndex },
  revision,
});

export const current = {
  state: "compared",
  staleness: undefined,
  ofCluster: [historyTo(100)],
} satisfies BackupState;
export const ahead = { state: "compared", staleness, ofCluster: [historyTo(200)] } satisfies BackupState;
export const silent: BackupState = { state: "silent", reason: "no response" };

export const error = new Error("the data is unusable");

/** A repair that ends at entry 9 and revision 90. */
export const ownResult: OwnResult = { index: 9, auth: { isEnabled: false, revision: 1 }, revisionMin: 90 };

export const loaded = (data: Partial<VoterData> = {}): MemberState => ({
  state: "loaded",
  data: { ...soleVoter, ...data },
});

export const serving = (changes: Partial<Serving> = {}): Serving => ({
  state: "serving",
  data: soleVoter,
  sinceMs: 0,
  revision: 100,
  isReady: true,
  hasLeader: true,
  peerSeenMs: 0,
  voterSeenMs: 0,
  hasCheckingVoter: false,
  requiredIndex: 0,
  upload: undefined,
  end: undefined,
  ...changes,
});

/** A member of a cluster that has just started, and takes part in no election yet. */
export const starting = (changes: Partial<Serving> = {}): Serving =>
  serving({
    data: clusterVoter,
    isReady: false,
    hasLeader: false,
    requiredIndex: Number.MAX_SAFE_INTEGER,
    ...changes,
  });

export const failed = (changes: Partial<Failed> = {}): Failed => ({
  state: "failed",
  error,
  kind: "corruption",
  hasUnusableFiles: true,
  wasServing: false,
  ...changes,
});

type Changes = Partial<Omit<Facts, "policy" | "attempts">> & {
  readonly policy?: Partial<Policy>;
  readonly attempts?: Partial<Facts["attempts"]>;
};

export function factsOf(member: MemberState, changes: Changes = {}): Facts {
  const facts = initialFacts({ ...policy, ...changes.policy }, member);
  return { ...facts, ...changes, policy: facts.policy, attempts: { ...facts.attempts, ...changes.attempts } };
}
