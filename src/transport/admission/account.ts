/** What the admission policy knows of one connection: whether it has an identity, its memory and its rate. */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { memoryShortText } from "../../codec/errors/reasons.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { KiB } from "../../lib/scales.ts";
import { noteGarbage } from "../../runtime/memory/memory-pressure.ts";
import { type ClientMemory, type MemoryRequest, requestWaitMs } from "./client-memory.ts";
import type { ConnectionSendBudget, SendingConnection } from "./connection-send-budget.ts";
import { type Credentials, metadataBytes } from "./credentials.ts";
import {
  type EvictableConnection,
  MessageCharge,
  RequestAccount,
  type RequestBudget,
} from "./request-budget.ts";
import type { ServerSendBudget } from "./send-budget.ts";

/** Measured memory of the objects behind a request, in addition to its head and its message. */
export const overheadBytes = {
  connection: 12 * KiB,
  tls: 20 * KiB,
  chunk: KiB / 4,
  stream: KiB / 2,
  handler: KiB / 2,
  streamingCall: 4 * KiB,
  exchange: 8 * KiB,
};

/**
 * Connections without an identity together get one unit of work per millisecond: a request, or this many
 * bytes.
 */
const bytesPerUnit = 8 * KiB;
/** Units that such a connection may use before it is made to wait. A health check or a login needs fewer. */
const unitsPerCheck = 16;

/**
 * A connection that keeps no more than this may use the reserve, so that one greedy client cannot lock the
 * others out.
 */
const modestBytesMax = 96 * KiB;
/**
 * How much it may use, in multiples of the reserve. Renewals come first, for clients that bring their leases
 * from another member.
 */
const reserves = { other: 1, grant: 1.5, renewal: 3 };

/** The methods that free or preserve something, by their gRPC or JSON path. */
const releasingPath = /\/(unlock|resign|(lease)?(revoke|keepalive)|deleterange|compact(ion)?)$/i;

/** Whether a call is admitted even if its connection has used up its share. */
export const isReleasing = (path: string): boolean => releasingPath.test(path);

/** What the policy has rejected or closed. */
export type Rejected = "call" | "watcher" | "connection";

/** Undefined if the caller has an identity. */
export type Denial = EtcdError | undefined;

/** Checks the credentials of calls. */
export interface Authenticator {
  /**
   * Returns the error for a caller without an identity. While authentication is disabled, every caller has
   * one. Never throws.
   */
  check(call: Credentials): Denial | Promise<Denial>;
  /** Reports a call that was rejected with an error from `check`. */
  onDenied(call: Credentials, error: EtcdError): void;
}

/** What the accounts of one `Admission` share. */
export interface AccountHost {
  readonly requests: RequestBudget;
  readonly anonymous: RequestBudget;
  readonly responses: ServerSendBudget;
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly memory: ClientMemory;
  readonly rejections: Record<Rejected, number>;
  /** Connections that were accepted while memory was short and keep no other state, oldest first. */
  readonly surplus: Set<Account>;
  /** The part of `memory.keptBytes` that belongs to connections without an identity. */
  anonymousKeptBytes: number;
  /** Like `memory.fits`, after closing connections without an identity if necessary. */
  makeFit(bytes: number, extraBytes: number): boolean;
  /** The number of connections that `Account.pause` has paused. */
  pausedConnections: number;
  /** Returns whether another connection may have an identity, closing an idle one if necessary. */
  admitIdentified(): boolean;
}

/** The connection to which an account belongs. */
export interface AccountOwner extends EvictableConnection, SendingConnection {
  /** Called when `Account.keptCalls` has grown. */
  onCallKept?(): void;
}

export class Account extends RequestAccount {
  readonly owner: AccountOwner;
  readonly sendBudget: ConnectionSendBudget;
  readonly openedMs: number;
  /** The number of open calls whose memory is kept. */
  keptCalls = 0;
  #keptBytes = 0;
  /** Requests for memory do not wait before this time, because one has just waited without success. */
  #waitsFromMs = 0;
  readonly #host: AccountHost;
  readonly #authenticator: Authenticator | undefined;
  #units = 0;
  #checkedMs: number;
  #paused: { readonly timer: Timer; readonly resume: () => void } | undefined = undefined;

  constructor(host: AccountHost, owner: AccountOwner, isAnonymous: boolean, authenticator?: Authenticator) {
    super(isAnonymous ? host.anonymous : host.requests, owner);
    this.owner = owner;
    this.#host = host;
    this.#authenticator = authenticator;
    this.isAnonymous = isAnonymous;
    this.openedMs = host.clock.monotonicMs();
    this.#checkedMs = this.openedMs;
    this.sendBudget = host.responses.open(owner);
    if (isAnonymous) this.sendBudget.chargeTo((bytes) => this.charge(bytes));
    this.keep(overheadBytes.connection);
  }

  /**
   * Records long-lived state, or releases it if `bytes` is negative. It is never a reason to close the
   * connection.
   */
  keep(bytes: number): void {
    if (this.isClosed) return;
    this.#keptBytes += bytes;
    this.#host.memory.keptBytes += bytes;
    if (this.isAnonymous) this.#host.anonymousKeptBytes += bytes;
  }

  /** Keeps `bytes` if there is memory for them now. The connection is then no longer surplus. */
  tryKeep(bytes: number, purpose: keyof typeof reserves = "other"): boolean {
    const host = this.#host;
    const extraBytes = this.#allowedExcess(bytes, purpose);

    // Only a connection with an identity may have others closed for it.
    const fits = this.isAnonymous ? host.memory.fits(bytes, extraBytes) : host.makeFit(bytes, extraBytes);
    if (!fits) return false;

    this.keep(bytes);
    host.surplus.delete(this);
    return true;
  }

  /** By how many bytes the total may exceed the capacity when this connection keeps `bytes` more. */
  #allowedExcess(bytes: number, purpose: keyof typeof reserves): number {
    const { memory, surplus } = this.#host;
    const isModest = this.#keptBytes + bytes <= modestBytesMax;
    let extraBytes = isModest ? reserves[purpose] * memory.reserveBytes : 0;
    if (purpose === "other") return extraBytes;

    // Connections that are only passing through must not keep a lease out.
    for (const other of surplus) extraBytes += other.#keptBytes;
    return extraBytes;
  }

  /**
   * Ensures that no new connection replaces this one, whose lease would then expire.
   * @throws EtcdError if there is no memory for that.
   */
  admitLease(): void {
    if (!this.#host.surplus.has(this)) return;

    const isKept = this.tryKeep(0, "grant");
    if (!isKept) throw this.reject();
  }

  /**
   * Repeats a failed `tryKeep` for a short time, and passes the result to `done`. Returns a function that
   * cancels the wait, or undefined if the caller may not wait and must reject its request.
   */
  waitToKeep(bytes: number, done: (isKept: boolean) => void): (() => void) | undefined {
    const { memory, clock } = this.#host;
    if (clock.monotonicMs() < this.#waitsFromMs) return undefined;

    const request: MemoryRequest = {
      bytes,
      tryTake: () => this.tryKeep(bytes),
      done: (isKept) => {
        if (!isKept) this.#waitsFromMs = clock.monotonicMs() + 5 * requestWaitMs;
        done(isKept);
      },
    };
    const isQueued = memory.enqueue(request);
    if (!isQueued) return undefined;
    return () => memory.withdraw(request);
  }

  /** Counts a request for which there is no memory, and returns its error. */
  reject(what: Rejected = "call"): EtcdError {
    this.#host.rejections[what]++;
    return new EtcdError(GrpcCode.resourceExhausted, memoryShortText, { reason: "tooManyRequests" });
  }

  /**
   * Gives the connection an identity if `call` has one. Returns the error that denies a large message
   * otherwise.
   */
  identify(call: Credentials): Denial | Promise<Denial> {
    if (!this.isAnonymous) return undefined;
    const denial = this.#authenticator!.check(call);
    if (!(denial instanceof Promise)) return denial ?? this.trust();

    // The handler waits for the same check, and holds the call until then even if it is cancelled.
    const head = new MessageCharge(this);
    head.set(metadataBytes(call.metadata));
    return denial.then((later) => {
      head.release();
      return later ?? this.trust();
    });
  }

  /** Like `identify`, for a call that fails with the result because it is sending a large message. */
  require(call: Credentials): Denial | Promise<Denial> {
    const report = (denial: Denial) => {
      if (denial !== undefined) this.#authenticator!.onDenied(call, denial);
      return denial;
    };
    const denial = this.identify(call);
    return denial instanceof Promise ? denial.then(report) : report(denial);
  }

  /**
   * Gives the connection an identity. Closes it instead if too many connections have one and all are busy.
   */
  trust(): undefined {
    if (!this.isAnonymous || this.isClosed) return;

    const isAdmitted = this.#host.admitIdentified();
    if (!isAdmitted) {
      this.evict("too many connections (see the open file limit)");
      return;
    }

    this.isAnonymous = false;
    this.#host.anonymousKeptBytes -= this.#keptBytes;
    this.sendBudget.chargeTo(undefined);
    this.moveTo(this.#host.requests);

    const resume = this.#endPause();
    if (resume !== undefined) this.#host.clock.after(0, resume);
  }

  /**
   * Counts requests, and bytes received or sent. Only a connection without an identity is limited by them.
   */
  spend(requests: number, bytes: number): void {
    if (bytes > bytesPerUnit) noteGarbage(bytes);
    if (this.isAnonymous) this.#units += requests + bytes / bytesPerUnit;
  }

  /** Whether the connection should call `pause` before it processes more input. */
  get mustPause(): boolean {
    return this.isAnonymous && this.#units >= unitsPerCheck;
  }

  /**
   * Calls `resume` once the connection is back within its share of the rate. Returns false instead if it is
   * within it now.
   */
  pause(resume: () => void): boolean {
    const host = this.#host;
    const nowMs = host.clock.monotonicMs();

    // This connection and the paused ones share the rate of one unit per millisecond.
    const costMs = this.#units * (host.pausedConnections + 1);
    const waitMs = this.#checkedMs + costMs - nowMs;
    this.#units = 0;
    this.#checkedMs = nowMs + Math.max(0, waitMs);
    if (waitMs <= 0) return false;

    host.pausedConnections++;
    const timer = host.clock.after(waitMs, () => this.#endPause()?.());
    this.#paused = { resume, timer };
    return true;
  }

  /** Returns the callback of the pause, if there was one. */
  #endPause(): (() => void) | undefined {
    const paused = this.#paused;
    if (paused === undefined) return undefined;
    this.#paused = undefined;
    this.#host.pausedConnections--;
    paused.timer.cancel();
    return paused.resume;
  }

  override evict(reason: string): void {
    if (!this.isClosed) this.#host.rejections.connection++;
    super.evict(reason);
  }

  override close(): void {
    this.keep(-this.#keptBytes);
    this.#host.surplus.delete(this);
    this.#endPause();
    super.close();
  }
}
