/**
 * Polls the cluster state from the member that serves the page. That member queries its peers, because a
 * browser behind a tunnel or proxy can reach only one member.
 */

import type { Method } from "../client/methods/method.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import type * as wire from "../codec/gen/plain.ts";
import type { Member } from "../codec/gen/plain.ts";
import type { PlainInit } from "../codec/services.ts";
import type { ProblemKind } from "../lib/problems.ts";
import { abortPendingCalls, call, reachability, requiresLogin, session } from "./api.ts";
import { admin } from "./extensions.ts";
import { samplesIn } from "./metrics-text.ts";

/** The server always sets `member`. */
export type MemberState = wire.MemberState & { readonly member: Member };
export type ClusterState = Omit<wire.ClusterStateResponse, "members"> & {
  readonly members: MemberState[];
};

export const readState = (alone: boolean, timeoutMs?: number) =>
  call(
    admin.clusterState,
    { alone },
    { isLocal: true, ...(timeoutMs && { timeoutMs }) },
  ) as Promise<ClusterState>;

/** Below the 5 s of silence after which the client sends a probe of its own. */
const pollIntervalMs = 4_000;
/** Poll interval while the cluster is unhealthy, or its view is open. */
const shortPollIntervalMs = 2_000;
/** Leader timestamps that differ by less than this are treated as equal. */
const leaderJitterMs = 2_000;
/** A read slower than this may be waiting for a leader that has failed. */
const slowReadMs = 1_000;
/** Timeout for a poll of the local member only. */
const localPollTimeoutMs = 4_000;
/** Timeout for a poll of all members. The member waits up to 5 s for each peer. */
const fullPollTimeoutMs = 8_000;

class ClusterPoller {
  /** Undefined before the first response, and while the member requires a login. */
  state: ClusterState | undefined;
  /** The other members, as last known. Their consoles are the way out if this one stops responding. */
  peers: readonly Member[] = [];
  /** When the current leader was elected or the last one was lost, in `Date.now()` time. */
  leaderSince = 0;
  /** When the local member stopped responding, in `Date.now()` time. */
  unresponsiveSince: number | undefined;
  /** Whether to poll the peers too. Set while the cluster view is open. */
  pollsPeers = false;
  readonly #listeners = new Set<() => void>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  get hasLeader(): boolean {
    return this.state?.leader !== 0n;
  }

  /** The member that serves the page. */
  get own(): MemberState | undefined {
    const { header, members = [] } = this.state ?? {};
    return members.find(({ member }) => member.ID === header?.member_id);
  }

  get ownName(): string {
    return this.own?.member.name || "this member";
  }

  /** Differs after each change of users, roles or the need to log in. */
  get accountsVersion(): string {
    return `${this.state?.auth_enabled} ${this.state?.auth_revision}`;
  }

  /** Whether the member responds, accepts the user, and has a leader. */
  get isAvailable(): boolean {
    return this.state !== undefined && this.hasLeader && this.unresponsiveSince === undefined;
  }

  /** The shared log as the member that serves the page sees it; undefined in a Raft cluster. */
  get sharedLog(): SharedLogState | undefined {
    const { own } = this;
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
    const { token } = session;
    try {
      const state = await readState(alone, alone ? localPollTimeoutMs : fullPollTimeoutMs);
      // The response names the user of the token that was sent.
      if (token === session.token) this.#setState(state, alone);
      this.unresponsiveSince = undefined;
    } catch (error) {
      if (requiresLogin(error)) {
        this.#onLoginRequired(token);
        throw error;
      }
      this.unresponsiveSince ??= startedAt;
      abortPendingCalls("the server is not responding");
    }
    this.#finishPoll();
  }

  /** Calls wait for a member that refuses connections, so a poll would notice it only at its timeout. */
  onReachability(isReachable: boolean): void {
    const wasReachable = this.unresponsiveSince === undefined;
    if (isReachable === wasReachable) return;

    if (isReachable) {
      this.#pollWhenVisible();
      return;
    }

    this.unresponsiveSince = Date.now();
    abortPendingCalls("the member cannot be reached");
    this.#finishPoll();
  }

  #setState(state: ClusterState, alone: boolean): void {
    this.state = alone && this.pollsPeers ? this.#withPreviousReports(state) : state;
    this.peers = state.members.map(({ member }) => member).filter(({ ID }) => ID !== state.header?.member_id);

    const leaderSince = Date.now() - Number(state.leader_ms);
    // Ignore jitter caused by response latency.
    if (Math.abs(leaderSince - this.leaderSince) > leaderJitterMs) this.leaderSince = leaderSince;
  }

  /** A rejection is a response too. It ends all that was known, because no poll can renew that. */
  #onLoginRequired(rejectedToken: string | null): void {
    const hasLoggedInSince = session.token !== null && session.token !== rejectedToken;
    if (!hasLoggedInSince) this.state = undefined;
    this.unresponsiveSince = undefined;
    this.#finishPoll();
  }

  #finishPoll(): void {
    clearTimeout(this.#timer);
    const isCalm = this.hasLeader && this.unresponsiveSince === undefined && !this.pollsPeers;
    this.#timer = setTimeout(() => this.#pollWhenVisible(), isCalm ? pollIntervalMs : shortPollIntervalMs);
    for (const listener of this.#listeners) listener();
  }

  /** Keeps the peers' last reports until they are polled again. */
  #withPreviousReports(state: ClusterState): ClusterState {
    const previous = new Map(this.state?.members.map((known) => [known.member.ID, known]));
    const members = state.members.map((now) =>
      now.status || now.problem ? now : { ...now, ...previous.get(now.member.ID), member: now.member },
    );
    return { ...state, members, risk: this.state?.risk ?? "" };
  }

  #pollWhenVisible(): void {
    if (document.hidden)
      document.addEventListener("visibilitychange", () => this.#pollWhenVisible(), { once: true });
    else this.poll().catch(() => {});
  }
}

export const cluster = new ClusterPoller();
reachability.handle = (isReachable) => cluster.onReachability(isReachable);

/**
 * Calls a method that reads keys. Without a leader, falls back to a serializable read from the local member;
 * the state bar then warns that the data may be stale.
 */
export async function read<Request, Response>(
  method: Method<"unary", Request, Response>,
  request: PlainInit<Request> & object,
  signal = new AbortController().signal,
): Promise<Response> {
  const readLocally = () => call(method, { ...request, serializable: true }, { isLocal: true, signal });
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
    return await call(method, request, { signal: AbortSignal.any([signal, leaderLost.signal]) });
  } catch (error) {
    if (!leaderLost.signal.aborted && !hasReason(error, "noLeader")) throw error;
    void checkLeader();
    return await readLocally();
  } finally {
    clearInterval(timer);
  }
}

export const hasProblem = (members: readonly MemberState[], ...kinds: ProblemKind[]): boolean =>
  members.some(({ problems }) => problems.some(({ kind }) => kinds.includes(kind as ProblemKind)));

/** Such a member raises NOSPACE itself, and clears it when space is available. */
export const isDiskFull = (state: MemberState): boolean => hasProblem([state], "disk-full");

export interface SharedLogState {
  /** The URL of the database, without credentials. */
  readonly store: string;
  readonly isAvailable: boolean;
}

export function sharedLogOf({ metrics }: MemberState): SharedLogState | undefined {
  const sample = [...samplesIn(metrics)].find(({ name }) => name === "etclite_shared_log_available");
  return sample && { store: sample.labels["store"] ?? "", isAvailable: sample.value > 0 };
}

/**
 * Returns the sample `etclite_witness_NAME` of a member; undefined if it has no witness or has not responded.
 */
export const witnessSample = ({ metrics }: MemberState, name: "reachable" | "can_take_over") =>
  [...samplesIn(metrics)].find((sample) => sample.name === `etclite_witness_${name}`);

/** Whether a member is healthy, or undefined if it has not been polled yet. */
export function isHealthy(state: MemberState): boolean | undefined {
  if (state.problems.length > 0) return false;
  return state.status === undefined ? undefined : true;
}
