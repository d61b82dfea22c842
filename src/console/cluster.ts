/**
 * Polls the cluster state from the member that serves the page. That member queries its peers, because a
 * browser behind a tunnel or proxy can reach only one member.
 */

import { ApiError, abortPendingCalls, call, type Header } from "./api.ts";
import { samplesIn } from "./metrics-text.ts";

export interface Member {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs?: string[];
  readonly clientURLs?: string[];
  readonly isLearner?: boolean;
}
export interface Status {
  readonly header?: Header;
  readonly version?: string;
  readonly dbSize?: string;
  readonly dbSizeInUse?: string;
  readonly dbSizeQuota?: string;
  readonly leader?: string;
  readonly raftIndex?: string;
  readonly raftTerm?: string;
  readonly raftAppliedIndex?: string;
  readonly errors?: string[];
}
export interface MemberState {
  readonly member: Member;
  readonly status?: Status;
  readonly problem?: string;
  readonly metrics?: string;
  /** Missing for an etcd member. */
  readonly etcliteVersion?: string;
}
export interface Alarm {
  readonly memberID?: string;
  readonly alarm?: string;
}
export interface ClusterState {
  readonly header?: Header;
  readonly authEnabled?: boolean;
  readonly leader?: string;
  readonly leaderMs?: string;
  readonly members?: MemberState[];
  readonly alarms?: Alarm[];
  readonly user?: string;
}

const pollIntervalMs = 5_000;
/** Poll interval while the cluster is unhealthy. */
const unhealthyPollIntervalMs = 2_000;
/** Leader timestamps that differ by less than this are treated as equal. */
const leaderJitterMs = 2_000;
/** A read slower than this may be waiting for a leader that has failed. */
const slowReadMs = 1_000;
/** Timeout for a poll of the local member only. */
const localPollTimeoutMs = 4_000;
/** Timeout for a poll of all members. The member waits up to 5 s for each peer. */
const fullPollTimeoutMs = 8_000;

export class ClusterPoller {
  state: ClusterState | undefined;
  /** When the current leader was elected or the last one was lost, in `Date.now()` time. */
  leaderSince = 0;
  /** When the local member stopped responding, in `Date.now()` time. */
  unresponsiveSince: number | undefined;
  /** Whether to poll the peers too. Set while the cluster view is open. */
  pollsPeers = false;
  readonly #listeners = new Set<() => void>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  get hasLeader(): boolean {
    return this.state === undefined || (this.state.leader ?? "0") !== "0";
  }

  /** The name of the member that serves the page. */
  get ownName(): string {
    const { header, members = [] } = this.state ?? {};
    return members.find(({ member }) => member.ID === header?.memberId)?.member.name || "this member";
  }

  /** The shared log as the member that serves the page sees it; undefined in a Raft cluster. */
  get sharedLog(): SharedLogState | undefined {
    const { header, members = [] } = this.state ?? {};
    const own = members.find(({ member }) => member.ID === header?.memberId);
    return own && sharedLogOf(own);
  }

  /** Calls `listener` after each poll. Returns a function that unsubscribes it. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Polls now and schedules the next poll. Rejects only if the user must log in. */
  async poll(alone = !this.pollsPeers): Promise<void> {
    clearTimeout(this.#timer);
    const startedAt = Date.now();
    try {
      const limits = { isLocal: true, timeoutMs: alone ? localPollTimeoutMs : fullPollTimeoutMs };
      const state = await call<ClusterState>("etclitepb.Explore/ClusterState", { alone }, limits);
      this.state = alone ? this.#withPreviousReports(state) : state;
      this.unresponsiveSince = undefined;
      const leaderSince = Date.now() - Number(state.leaderMs ?? 0);
      // Ignore jitter caused by response latency.
      if (Math.abs(leaderSince - this.leaderSince) > leaderJitterMs) this.leaderSince = leaderSince;
    } catch (error) {
      if (error instanceof ApiError && error.requiresLogin) throw error;
      this.unresponsiveSince ??= startedAt;
      abortPendingCalls();
    }
    clearTimeout(this.#timer);
    const isHealthy = this.hasLeader && this.unresponsiveSince === undefined;
    this.#timer = setTimeout(
      () => this.#pollWhenVisible(),
      isHealthy ? pollIntervalMs : unhealthyPollIntervalMs,
    );
    for (const listener of this.#listeners) listener();
  }

  /** Keeps the peers' last reports until they are polled again. */
  #withPreviousReports(state: ClusterState): ClusterState {
    const previous = new Map(this.state?.members?.map((known) => [known.member.ID, known]));
    const members = (state.members ?? []).map((now) =>
      now.status || now.problem ? now : { ...previous.get(now.member.ID), member: now.member },
    );
    return { ...state, members };
  }

  #pollWhenVisible(): void {
    if (document.hidden)
      document.addEventListener("visibilitychange", () => this.#pollWhenVisible(), { once: true });
    else this.poll().catch(() => {});
  }
}

export const cluster = new ClusterPoller();

/**
 * Calls a method that reads keys. Without a leader, falls back to a serializable read from the local member;
 * the state bar then warns that the data may be stale.
 */
export async function read<Result>(method: string, request: object): Promise<Result> {
  const readLocally = () => call<Result>(method, { ...request, serializable: true }, { isLocal: true });
  if (!cluster.hasLeader) return readLocally();
  const leaderLost = new AbortController();
  let isChecking = false;
  const checkLeader = async () => {
    if (isChecking) return;
    isChecking = true;
    await cluster.poll(true).catch(() => {});
    isChecking = false;
    if (!cluster.hasLeader) leaderLost.abort();
  };
  const timer = setInterval(checkLeader, slowReadMs);
  try {
    return await call<Result>(method, request, { signal: leaderLost.signal });
  } catch (error) {
    if (!leaderLost.signal.aborted && !(error instanceof ApiError && error.isLeaderless)) throw error;
    void checkLeader();
    return await readLocally();
  } finally {
    clearInterval(timer);
  }
}

/**
 * Returns a member's problems. Every member reports all alarms, so only those raised by this member are
 * included.
 */
export function problemsOf(state: MemberState): string[] {
  const { member, status, problem = "" } = state;
  const reported = (status?.errors ?? []).map((text) => {
    const [, id, alarm] = /^(?:memberID:(\d+) )?alarm:(\w+)$/.exec(text) ?? [];
    if (alarm === undefined) return text;
    if (id !== member.ID) return "";
    return isDiskFull(state) ? "disk is full" : `raised the ${alarm} alarm`;
  });
  return [problem, ...reported].filter((text) => text !== "");
}

/**
 * Whether the member's disk is full. Such a member raises NOSPACE itself and clears it when space is
 * available.
 */
export const isDiskFull = ({ metrics = "" }: MemberState): boolean =>
  [...samplesIn(metrics)].some(({ name, value }) => name === "etclite_disk_full" && value > 0);

export interface SharedLogState {
  /** The URL of the database, without credentials. */
  readonly store: string;
  readonly isAvailable: boolean;
}

export function sharedLogOf({ metrics = "" }: MemberState): SharedLogState | undefined {
  const sample = [...samplesIn(metrics)].find(({ name }) => name === "etclite_shared_log_available");
  return sample && { store: sample.labels["store"] ?? "", isAvailable: sample.value > 0 };
}

/** Whether a member is healthy, or undefined if it has not been polled yet. */
export function isHealthy(state: MemberState): boolean | undefined {
  if (problemsOf(state).length > 0) return false;
  return state.status === undefined ? undefined : true;
}
