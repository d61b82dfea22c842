/** What an embedded store's calls go to: a member in this thread, or the holder of its data directory. */
import type { OpenCall, StreamListener } from "../client/call-channel.ts";
import type { Deadline } from "../client/waiting.ts";
import { EtcdError, type GrpcCode, NotAppliedError } from "../codec/errors/etcd-error.ts";
import type { ErrorReason } from "../codec/errors/reasons.ts";
import type { RunningMember } from "../member/member.ts";
import type { OutcomeQuery, WriteOutcome } from "../server/propose/guest-writes.ts";
import type { FoundNow } from "../transport/local/get-now.ts";

export interface CallHead extends Deadline {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly metadata: readonly (readonly [name: string, value: string])[];
  /** @see GrpcCall.guestWriteId */
  readonly guestWriteId?: number | undefined;
}

/** A guest's write whose holder has not responded. The call is still open, and its time limit applies. */
export interface PendingWrite {
  readonly query: OutcomeQuery;
  /** Ends the call, unless it has ended meanwhile. The client sends a write with "no effect" again. */
  complete(outcome: WriteOutcome): void;
}

export interface Role {
  readonly isServing: boolean;
  /**
   * When the member last was restarting, and waited for no peer, backup or operator. It is on the
   * `performance.now()` clock, and undefined for a guest.
   */
  readonly restartSeenMs?: number;
  /** The member that serves, or has served last. Undefined for a guest. */
  readonly member: RunningMember | undefined;
  /** The ID of the process that runs the member. */
  readonly holderPid: number;
  /** Whether another process or thread depends on this one. */
  readonly hasGuests: boolean;
  /** Whether other threads may compete for a key, and the holder can order their updates. */
  readonly needsReservations?: boolean;
  /** Only a guest has it. Resolves when its connection has ended, and so have all calls but these. */
  readonly disconnected?: Promise<readonly PendingWrite[]>;
  /**
   * Returns undefined if the call must wait for `RoleListener.onChange`. The call does not hold the process.
   */
  openNow(head: CallHead, listener: StreamListener): OpenCall | undefined;
  /** Reads a key without a call. Returns undefined if it cannot. A guest lacks it. */
  getNow?(key: Uint8Array): FoundNow | undefined;
  /** Resolves with undefined, and leaves the request's body unread, if it was not processed and must wait. */
  fetch(request: Request): Promise<Response | undefined>;
  /** Returns the fatal error that has stopped the member, if any. */
  failure(): Error | undefined;
  /** Completes the calls in flight and releases all resources. The caller must hold the process. */
  stop(): Promise<void>;
}

export interface RoleListener {
  /** The role has started or stopped to accept calls. */
  onChange(): void;
  /** The member has stopped for good, and its resources are released. */
  onFatal(error: Error): void;
}

/** An `EtcdError` in a form that another process, or another copy of the package, can use. */
export interface PlainError {
  readonly code: GrpcCode;
  readonly message: string;
  readonly reason: ErrorReason | undefined;
  readonly isNotApplied: boolean;
}

export function toPlainError(error: EtcdError): PlainError {
  const { code, message, reason } = error;
  return { code, message, reason, isNotApplied: "isNotApplied" in error };
}

export function fromPlainError({ code, message, reason, isNotApplied }: PlainError): EtcdError {
  const error = new EtcdError(code, message, { reason });
  return isNotApplied ? new NotAppliedError(error) : error;
}
