/**
 * One run of a member, from the start of its loading to its stop. It turns the member's callbacks into facts,
 * and decides nothing.
 */
import type { Generation } from "../backup/timeline-file.ts";
import { isCorruption } from "../codec/errors/etcd-error.ts";
import { isLostData } from "../replication/raft/auto/validate-local-state.ts";
import type { BackupCheck, VoterData } from "../replication/raft/start/bootstrap.ts";
import { RestartError } from "../replication/shared-log/restart-error.ts";
import { BackendCopyError } from "../storage/backend/errors.ts";
import type { Failed, MemberState, PendingUpload, Removed, Serving } from "./facts.ts";
import type { MemberHooks, RecoveringMember, RecoveryHost } from "./host.ts";

/** A hook that waits for the loop. */
interface WaitingHook<Question, Verdict> {
  readonly question: Question;
  readonly verdict: PromiseWithResolvers<Verdict>;
}

export class MemberRun<Member extends RecoveringMember> {
  /** Set once Raft is running. */
  member: Member | undefined;
  readonly #host: RecoveryHost<Member>;
  /** The result of a start that has not led to a running member. */
  #outcome: MemberState | undefined;
  readonly #starting: Promise<void>;
  #beforeRaft: WaitingHook<VoterData, BackupCheck> | undefined;
  #beforeUpload: WaitingHook<PendingUpload, Generation | undefined> | undefined;
  #data: VoterData | undefined;
  #requiredIndex = 0;
  #sinceMs = 0;
  #peerSeenMs = 0;
  #voterSeenMs = 0;
  #isReady = false;
  #end: Failed | Removed | undefined;
  #isClosed = false;
  /** Whether anything has happened since the last observation. */
  #hasNews = false;
  #onNews: (() => void) | undefined;

  /** Starts to load the member. */
  constructor(host: RecoveryHost<Member>, cause: Error | undefined) {
    this.#host = host;
    host.signal.addEventListener("abort", this.#notify);

    const hooks: MemberHooks = {
      beforeRaft: (data) => {
        this.#beforeRaft = { question: data, verdict: Promise.withResolvers() };
        return this.#pause(this.#beforeRaft);
      },
      beforeUpload: (upload) => {
        this.#beforeUpload = { question: upload, verdict: Promise.withResolvers() };
        return this.#pause(this.#beforeUpload);
      },
    };
    this.#starting = this.#start(hooks, cause).finally(this.#notify);
  }

  async #start(hooks: MemberHooks, cause: Error | undefined): Promise<void> {
    const { signal } = this.#host;
    try {
      const started = await this.#host.start(hooks, cause);
      if (started === "empty") this.#outcome = { state: "empty" };
      else this.#follow(started);
    } catch (error) {
      const isCancelled = signal.aborted && error === signal.reason;
      this.#outcome = isCancelled ? { state: "closed" } : failedWith(error, false);
    }
  }

  #follow(member: Member): void {
    this.member = member;
    this.#sinceMs = this.#host.clock.monotonicMs();
    this.#peerSeenMs = this.#sinceMs;
    this.#voterSeenMs = this.#sinceMs;
    // With `auto`, a member may have replaced the data that it had loaded.
    if (!member.hadWal) this.#data = undefined;
    this.#host.onServing(member, false);

    const end = (cause: Failed | Removed) => {
      this.#end ??= cause;
      this.#notify();
    };
    void member.failed.then((error) => end(failedWith(error, true)));
    void member.removed.then(() =>
      end({ state: "removed", wasRemovedWhileDown: member.hadWal && !this.#isReady }),
    );

    const onReady = () => {
      if (this.#end !== undefined || this.#isClosed || this.#host.signal.aborted) return;
      this.#isReady = true;
      this.#host.onServing(member, true);
      this.#notify();
    };
    member.started.then(onReady, (error: unknown) => end(failedWith(error, true)));
  }

  #pause<Verdict>({ verdict }: WaitingHook<unknown, Verdict>): Promise<Verdict> {
    if (this.#isClosed) verdict.reject(closingError());
    this.#notify();
    return verdict.promise;
  }

  readonly #notify = (): void => {
    this.#hasNews = true;
    this.#onNews?.();
  };

  /** Resolves when something has happened since the last observation, or after `forMs`. */
  async news(forMs?: number): Promise<undefined> {
    if (this.#hasNews) return;

    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onNews = resolve;
    const timer = forMs === undefined ? undefined : this.#host.clock.after(forMs, resolve);
    await promise;
    timer?.cancel();
  }

  /** Resolves with the member's state, once it is no longer loading. */
  async observe(): Promise<MemberState> {
    for (;;) {
      this.#hasNews = false;
      if (this.#beforeRaft) return { state: "loaded", data: this.#beforeRaft.question };
      if (this.member) return this.#serving(this.member);
      if (this.#outcome) {
        this.#host.signal.removeEventListener("abort", this.#notify);
        return this.#outcome;
      }
      await this.news();
    }
  }

  #serving({ server }: Member): Serving {
    const { lasting, isSingleMember } = server.corruption;
    const { connectedPeers = [] } = server.log;
    const nowMs = this.#host.clock.monotonicMs();
    if (server.hasLeader || connectedPeers.length > 0) this.#peerSeenMs = nowMs;
    if (server.hasLeader || connectedPeers.some(({ isLearner }) => !isLearner)) this.#voterSeenMs = nowMs;

    return {
      state: "serving",
      data: this.#data,
      sinceMs: this.#sinceMs,
      revision: server.store.revision,
      isReady: this.#isReady,
      hasLeader: server.hasLeader,
      peerSeenMs: this.#peerSeenMs,
      voterSeenMs: this.#voterSeenMs,
      requiredIndex: this.#requiredIndex,
      corruption: isSingleMember ? lasting : undefined,
      upload: this.#beforeUpload?.question,
      end: this.#end,
    };
  }

  /** Lets a loaded member start Raft. */
  serve(check: BackupCheck): void {
    const { question, verdict } = this.#beforeRaft!;
    this.#beforeRaft = undefined;
    this.#data = question;
    this.#requiredIndex = check.requiredIndex ?? 0;
    verdict.resolve(check);
  }

  require(index: number): void {
    this.#requiredIndex = index;
    this.member!.server.log.requireIndex?.(index);
  }

  upload(generation: Generation | undefined): void {
    this.#beforeUpload!.verdict.resolve(generation);
    this.#beforeUpload = undefined;
  }

  /** Releases everything. @throws the first error of a running member's shutdown. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#host.signal.removeEventListener("abort", this.#notify);
    this.#beforeRaft?.verdict.reject(closingError());
    this.#beforeUpload?.verdict.reject(closingError());
    await this.#starting;
    await this.member?.stop();
  }
}

const closingError = () => new Error("the member is stopping");

/** Classifies the error with which a member has stopped. */
export function failedWith(caught: unknown, wasServing: boolean): Failed {
  const error = caught instanceof Error ? caught : new Error(String(caught));

  // Until its stack is formatted, an error in V8 retains the receivers of its frames, and through them the
  // stopped server.
  for (let next: unknown = error; next instanceof Error; next = next.cause) void next.stack;

  return { state: "failed", error, kind: kindOf(error), wasServing };
}

function kindOf(error: Error): Failed["kind"] {
  // An inconsistent copy of the backend is a deployment error, like a wrong flag. The disk will not recover
  // from it.
  if (isCorruption(error) && !(error instanceof BackendCopyError)) return "corruption";
  return error instanceof RestartError || isLostData(error) ? "lost data" : "other";
}
