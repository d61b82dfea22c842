/**
 * Polls the cluster state from the member that serves the page. That member queries its peers, because a
 * browser behind a tunnel or proxy can reach only one member.
 */
import { ApiError, call, giveUp, type Header } from "./api.ts";
import { isDiskFull } from "./care.ts";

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
}

const lookMs = 5_000;
/** Poll interval while the cluster is unhealthy. */
const worriedMs = 2_000;
/** Leader timestamps that differ by less than this are treated as equal. */
const sameMs = 2_000;
/** A read slower than this may be waiting for a leader that has failed. */
const doubtMs = 1_000;
/** Timeout for a poll of the local member only. */
const aloneMsMax = 4_000;
/** Timeout for a poll of all members. The member waits up to 5 s for each peer. */
const allMsMax = 8_000;

export class ClusterWatch {
  state: ClusterState | undefined;
  /** When the current leader was elected or the last one was lost, in `Date.now()` time. */
  leaderSince = 0;
  /** When the local member stopped responding, in `Date.now()` time. */
  silentSince: number | undefined;
  /** Whether to poll the peers too. Set while the cluster view is open. */
  asksAll = false;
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

  /** Calls `listener` after each poll. Returns a function that unsubscribes it. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Polls now and schedules the next poll. Rejects only if the user must log in. */
  async look(alone = !this.asksAll): Promise<void> {
    clearTimeout(this.#timer);
    const began = Date.now();
    try {
      const limits = { isLocal: true, timeoutMs: alone ? aloneMsMax : allMsMax };
      const state = await call<ClusterState>("etclitepb.Explore/ClusterState", { alone }, limits);
      this.state = alone ? this.#withFormerReports(state) : state;
      this.silentSince = undefined;
      const leaderSince = Date.now() - Number(state.leaderMs ?? 0);
      // Ignore jitter caused by response latency.
      if (Math.abs(leaderSince - this.leaderSince) > sameMs) this.leaderSince = leaderSince;
    } catch (error) {
      if (error instanceof ApiError && error.wantsLogin) throw error;
      this.silentSince ??= began;
      giveUp();
    }
    clearTimeout(this.#timer);
    const isWell = this.hasLeader && this.silentSince === undefined;
    this.#timer = setTimeout(() => this.#lookAgain(), isWell ? lookMs : worriedMs);
    for (const listener of this.#listeners) listener();
  }

  /** Keeps the peers' last reports until they are polled again. */
  #withFormerReports(state: ClusterState): ClusterState {
    const former = new Map(this.state?.members?.map((known) => [known.member.ID, known]));
    const members = (state.members ?? []).map((now) =>
      now.status || now.problem ? now : { ...former.get(now.member.ID), member: now.member },
    );
    return { ...state, members };
  }

  #lookAgain(): void {
    if (document.hidden)
      document.addEventListener("visibilitychange", () => this.#lookAgain(), { once: true });
    else this.look().catch(() => {});
  }
}

export const cluster = new ClusterWatch();

/**
 * Calls a method that reads keys. Without a leader, falls back to a serializable read from the local member;
 * the state bar then warns that the data may be stale.
 */
export async function read<Answer>(method: string, request: object): Promise<Answer> {
  const readHere = () => call<Answer>(method, { ...request, serializable: true }, { isLocal: true });
  if (!cluster.hasLeader) return readHere();
  const doubt = new AbortController();
  let isLooking = false;
  const lookForLeader = async () => {
    if (isLooking) return;
    isLooking = true;
    await cluster.look(true).catch(() => {});
    isLooking = false;
    if (!cluster.hasLeader) doubt.abort();
  };
  const timer = setInterval(lookForLeader, doubtMs);
  try {
    return await call<Answer>(method, request, { signal: doubt.signal });
  } catch (error) {
    if (!doubt.signal.aborted && !(error instanceof ApiError && error.isLeaderless)) throw error;
    void lookForLeader();
    return await readHere();
  } finally {
    clearInterval(timer);
  }
}

/**
 * Returns a member's problems. Every member reports all alarms, so only those raised by this member are
 * included.
 */
export function complaintsOf(state: MemberState): string[] {
  const { member, status, problem = "" } = state;
  const told = (status?.errors ?? []).map((text) => {
    const [, id, alarm] = /^(?:memberID:(\d+) )?alarm:(\w+)$/.exec(text) ?? [];
    if (alarm === undefined) return text;
    if (id !== member.ID) return "";
    return isDiskFull(state) ? "disk is full" : `raised the ${alarm} alarm`;
  });
  return [problem, ...told].filter((text) => text !== "");
}

/** Whether a member is healthy, or undefined if it has not been polled yet. */
export function isWell(state: MemberState): boolean | undefined {
  if (complaintsOf(state).length > 0) return false;
  return state.status === undefined ? undefined : true;
}
