/**
 * Requests that go through the log. All that the program knows about one kind of them stands in one file of this folder;
 * what a new kind does not say does not compile.
 *
 * Nothing here may ask a clock, chance, a file or the network: the same entries have to give the same state on every member.
 */
import type { Caller } from "../auth/caller.ts";
import type { EtcdError } from "../errors/etcd-error.ts";
import type { Entry } from "../lib/raft-entry.ts";
import type { Steps } from "../lib/steps.ts";
import type { ApplyState } from "./apply-state.ts";
import type { OperationCounts } from "./operation-counts.ts";

/** `Request` is what its bytes mean, `Result` what whoever proposed it is told, `State` the part of the state that it needs. */
export interface RequestKind<Request, Result, State = ApplyState> {
  /** The number of its field in etcd's InternalRaftRequest. */
  readonly field: number;
  /** The name of that field, as in "leaseGrant". Metrics and logs have it, too. */
  readonly name: string;
  /**
   * The first version of the cluster in which every member knows it, as "3.8.0". Before, it is refused: an older etclite would
   * pass over it and then hold other data, and an etcd would end. Undefined if etclite 0.1.0 and etcd 3.7.4 know it.
   */
  readonly since?: string;
  /** Throws a `DecodeError`. */
  decode(bytes: Uint8Array): Request;
  /** Re-encodes the request without its credentials, for backups. Undefined for kinds that carry none. */
  readonly redact?: (bytes: Uint8Array) => Uint8Array;
  /** Whether it has to do with data, and so is refused while the alarm CORRUPT is raised. */
  readonly touchesData: boolean;
  /** About how many bytes it adds to the store at most. What adds any is refused while the alarm NOSPACE is raised. */
  addedBytes(request: Request): number;
  /**
   * Whether the caller that the entry names may do this. It is decided when the entry is applied, because only then it is
   * certain which users and roles there are. Throws etcd's error if not; steps that it returns have to be gone through
   * before it is certain.
   */
  authorize(state: ApplyState, request: Request, caller: Caller | undefined): Steps<void> | undefined;
  /**
   * Throws an `EtcdError` if the request is refused, and then has had no effect. What is only for the answer may be left out
   * unless it `isAwaited`: on one member at most, and not if the client has left.
   */
  apply(state: State, request: Request, entry: EntryPosition, isAwaited: boolean): Outcome<Result>;
  /** For metrics: it was applied without an error. */
  count(counts: OperationCounts, request: Request, result: Result): void;
  /** What is in it, as etcd's log shows it: never a value and never a password. */
  describe(request: Request): string;
  /** For the line "trace" of the log, if etcd has one for this kind. `requestBytes` is the size of the request as it came. */
  trace(request: Request, requestBytes: number): SlowTrace | undefined;
  /** For distributed tracing, if etcd has a span for this kind. */
  span(request: Request): RequestSpan | undefined;
}

export type EntryPosition = Pick<Entry, "index" | "term">;

/**
 * How an apply ended, or the steps that are left of it. An `error` here is told to the client after the effect, which then
 * has its `result`; one that is thrown means that there was no effect. `instead` is such an error for when the steps are done.
 */
export type Outcome<Result> =
  | { readonly result: Result }
  | { readonly error: EtcdError; readonly result?: Result }
  | { readonly steps: Steps<Result>; readonly instead?: EtcdError | undefined };

/** What is told of a request; keys are bytes. */
export type RequestFacts = Readonly<Record<string, string | number | boolean | Uint8Array>>;

export interface SlowTrace {
  readonly operation: string;
  readonly fields: RequestFacts;
}

export interface RequestSpan {
  readonly name: string;
  readonly attributes: RequestFacts;
  /** Whether it changes nothing, and so need not go through the log. */
  readonly isRead?: boolean;
}

/** A request that is to go through the log. */
export interface ProposedRequest<Request = unknown, Result = unknown> {
  readonly kind: RequestKind<Request, Result>;
  readonly request: Request;
  /** The same, as it stands in the entry: mostly the bytes that the client sent. */
  readonly bytes: Uint8Array;
  /** Who asks; undefined without authentication, or for nobody in particular. */
  readonly caller?: Caller | undefined;
  /** The call that it is for, where that is to be written down; undefined for what a member does by itself. */
  readonly by?: RequestOrigin | undefined;
  /** Who waits for the result, where it may cost much to make one. */
  readonly waiter?: { readonly cancelled: boolean } | undefined;
}

/** Of a call: what an audit log tells of it. */
export interface RequestOrigin {
  /** `/package.Service/Method`. */
  readonly path: string;
  /** The path of the call that this one is a part of. */
  readonly madeFor?: string | undefined;
  readonly peer: { readonly address: string; readonly certificateCommonName?: string | undefined };
  readonly metadata: { get(name: string): string | undefined };
}

/** Where the end of a request is told: an error, or what its apply gave. */
export type ProposalDone<Result> = (error: EtcdError | undefined, result?: Result) => void;

/** For kinds that etcd neither counts nor traces. */
export const untraced = { count() {}, trace: () => undefined, span: () => undefined } as const;

/** For kinds that add nothing to the data. */
export const addsNothing = (): number => 0;
