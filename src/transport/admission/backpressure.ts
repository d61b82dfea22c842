/**
 * How handlers wait for the send budget: `AdmittedRequest` before a call starts, `runRead` and `runUnaryRead`
 * while it reads from the store, and `StreamBudget` before a message on an open stream.
 * docs/internals/admission.md states the rules.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { DiskSteps, Steps } from "../../lib/steps.ts";
import type { GrpcCall, GrpcHandler } from "../grpc.ts";
import { type Account, isReleasing, overheadBytes } from "./account.ts";
import { ReadReservation } from "./read-reservation.ts";
import { MessageCharge, throttledBytesMax } from "./request-budget.ts";

/** A call as its transport sees it. */
interface TransportCall extends GrpcCall {
  /** What the transport has charged to the connection for the open call. */
  readonly openBytes: number;
}

/**
 * The memory of a call, from the arrival of its only message, or the start of its stream, until the handler
 * has finished.
 */
export class AdmittedRequest {
  readonly #account: Account;
  readonly #charge: MessageCharge;
  readonly #bytes: number;
  /** Set while the handler has not started. */
  #cancelWait: (() => void) | undefined = undefined;
  /** Set while the call counts as long-lived state instead of against the request budget. */
  #kept: { readonly bytes: number; readonly openBytes: number } | undefined = undefined;

  private constructor(account: Account, charge: MessageCharge, bytes: number) {
    this.#account = account;
    this.#charge = charge;
    this.#bytes = bytes;
  }

  /**
   * Whether the handler may start at once, and the message be charged only if it is still running afterwards.
   * Most gets are not.
   */
  static isTrivial({ sendBudget }: Account, handler: GrpcHandler, bytes: number): boolean {
    return bytes <= throttledBytesMax && handler.keptBytes === undefined && !sendBudget.callMustWait;
  }

  /**
   * Charges a message of `bytes`. Returns undefined if the connection has used up its share and the call may
   * be rejected.
   */
  static of(account: Account, bytes: number, isUrgent: boolean, path = ""): AdmittedRequest | undefined {
    const totalBytes = bytes + overheadBytes.handler;
    let charge = MessageCharge.forHandler(account, totalBytes, isUrgent);
    if (charge === undefined && isReleasing(path)) {
      charge = MessageCharge.forHandler(account, totalBytes, true);
    }
    return charge && new AdmittedRequest(account, charge, totalBytes);
  }

  /** For a call with a stream of requests, whose handler charges what it holds of them. */
  static ofStream(account: Account): AdmittedRequest {
    return new AdmittedRequest(account, new MessageCharge(account), 0);
  }

  /**
   * Runs `start`, which must not throw, once there is memory for a long-lived call and the connection has
   * capacity for another response. Fails the call if memory stays short.
   */
  admit(call: TransportCall, handler: GrpcHandler, start?: () => void): void {
    const account = this.#account;
    const run = () => {
      this.#cancelWait = undefined;
      start?.();
    };
    const proceed = () => {
      const mayWait = start !== undefined && handler.isUrgent !== true;
      if (mayWait && account.sendBudget.callMustWait) {
        this.#cancelWait = account.sendBudget.waitFor("call", run);
      } else {
        run();
      }
    };

    const isLongLived = handler.keptBytes !== undefined;
    if (!isLongLived) {
      proceed();
      return;
    }

    const keep = () => {
      // Without an identity, only a login has a reason to last.
      if (account.isAnonymous && !handler.isLogin) proceed();
      else this.#keep(call, handler, proceed);
    };
    const identified = handler.isLogin ? undefined : account.identify(call);
    if (identified instanceof Promise) void identified.then(() => (call.isOver ? this.release() : keep()));
    else keep();
  }

  /**
   * Moves the call's memory from the request budget to the connection's long-lived state, and then runs
   * `proceed`.
   */
  #keep(call: TransportCall, handler: GrpcHandler, proceed: () => void): void {
    const account = this.#account;
    const { openBytes } = call;
    const bytes = openBytes + this.#bytes + handler.keptBytes!;
    const done = (isKept: boolean) => {
      if (!isKept) return call.fail(account.reject());

      this.#kept = { bytes, openBytes };
      this.#charge.release();
      account.charge(-openBytes);
      account.keptCalls++;
      account.owner.onCallKept?.();
      proceed();
    };

    const isFirstRenewal = handler.isUrgent && account.keptCalls === 0;
    const isKeptAtOnce = account.tryKeep(bytes, isFirstRenewal ? "renewal" : "other");
    if (isKeptAtOnce) {
      done(true);
      return;
    }

    // Logins and lease renewals do not wait for memory: they count as short calls instead.
    if (handler.isUrgent || handler.isLogin) {
      proceed();
      return;
    }

    if (handler.kind === "stream") call.pause();
    this.#cancelWait = account.waitToKeep(bytes, (isKept) => {
      done(isKept);
      if (isKept) call.resume();
    });
    if (this.#cancelWait === undefined) done(false);
  }

  #releaseKept(): void {
    const kept = this.#kept;
    if (kept === undefined) return;
    this.#kept = undefined;
    this.#account.keptCalls--;
    this.#account.keep(-kept.bytes);
    this.#account.charge(kept.openBytes);
  }

  /**
   * The call was cancelled. A handler that does not listen for that still holds the request, and the
   * `headBytes` of its call, until it responds. Otherwise a client could make the server hold any amount by
   * cancelling its calls. No handler stops waiting for a token, so a connection without an identity is
   * charged in either case.
   */
  onCancelled(isHandlerListening: boolean, headBytes: number): void {
    const isFreed = this.#bytes === 0 || (isHandlerListening && !this.#account.isAnonymous);
    const hasStarted = this.#cancelWait === undefined;
    if (isFreed || !hasStarted) {
      this.release();
    } else {
      const kept = this.#kept;
      const keptBytes = kept === undefined ? 0 : kept.bytes - kept.openBytes;
      this.#charge.abandon(headBytes + keptBytes);
    }
    this.#releaseKept();
  }

  /** Idempotent. */
  release(): void {
    this.#cancelWait?.();
    this.#releaseKept();
    this.#charge.release();
  }
}

/** Runs reads in time slices, and pauses one while its reservation cannot proceed. */
export interface StepRunner {
  /** Pauses the steps of a read while it is large and the member's memory is short. */
  readonly heavyWork: {
    read<T>(call: GrpcCall, steps: DiskSteps<T>, reservation: ReadReservation): DiskSteps<T>;
    restartableRead<T>(call: GrpcCall, start: () => DiskSteps<T>, reservation: ReadReservation): DiskSteps<T>;
  };
  runSteps<T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
    reservation?: ReadReservation,
  ): void;
}

export interface Read<T> {
  readonly call: GrpcCall;
  readonly reservation: ReadReservation;
  /** The steps must report the bytes that they buffer to `reservation`. */
  readonly steps: DiskSteps<T>;
  /** Queues the response. Returns true if the call continues with the same reservation. */
  readonly done: (value: T) => unknown;
  readonly failed: (error: EtcdError) => void;
}

/** Runs a read, pausing it while the send budget is exhausted or memory is short. */
export function runRead<T>(server: StepRunner, read: Read<T>): void {
  runWithinSendBudget(server, {
    ...read,
    steps: server.heavyWork.read(read.call, read.steps, read.reservation),
  });
}

/**
 * Like `runRead`, but never waits for memory, and never fails for lack of it. For the encoding of a response
 * that is already in memory, and whose request may have been applied.
 */
export function runWithinSendBudget<T>(server: StepRunner, read: Read<T>): void {
  const { call, reservation, steps, done, failed } = read;
  reservation.isIdle = false;
  // A stream writes its rows without reserving them, and the budget may have run out since its call was
  // admitted.
  if (reservation.budget?.callMustWait === true) reservation.charge();
  server.runSteps(
    steps,
    (value) => {
      reservation.isIdle = true;
      const continues = done(value) === true;
      if (!continues) reservation.end();
    },
    (error) => {
      reservation.end();
      failed(error);
    },
    () => call.cancelled,
    reservation,
  );
  // Most reads have ended by now, and are never charged.
  reservation.charge();
}

/** A read that produces a single response. */
export interface UnaryRead<T> extends Omit<Read<T>, "reservation" | "steps" | "done"> {
  /** Size of the request. */
  readonly requestBytes: number;
  /** Set if the read is known not to be small. */
  readonly isLarge?: boolean;
  /** May be called more than once; each call restarts the read. */
  readonly steps: (reservation: ReadReservation) => Steps<T>;
  readonly done: (value: T, reservation: ReadReservation) => unknown;
}

/**
 * Runs a read within the send budget, letting small reads overtake large ones that are waiting. To find out
 * whether a read is small, it is run until it exceeds `overtakingBytesMax`; then the partial result is
 * discarded and the read restarts.
 */
export function runUnaryRead<T>(server: StepRunner, read: UnaryRead<T>): void {
  const { call, requestBytes, failed } = read;
  const { sendBudget } = call.peer;
  if (call.cancelled) {
    failed(errors.contextCanceled());
    return;
  }

  const run = () => {
    const reservation = new ReadReservation(call, requestBytes);
    if (sendBudget?.readMustWait === true) reservation.charge();
    const done = (value: T) => read.done(value, reservation);
    const steps = server.heavyWork.restartableRead(call, () => read.steps(reservation), reservation);
    runWithinSendBudget(server, { call, reservation, steps, done, failed });
  };

  const hasReadsToOvertake = sendBudget?.readMustWait === true;
  const mayOvertake = hasReadsToOvertake && !sendBudget.callMustWait && read.isLarge !== true;
  if (!mayOvertake) {
    run();
    return;
  }

  const reservation = new ReadReservation(call, requestBytes);
  server.runSteps(
    trySmallRead(read.steps(reservation), reservation, requestBytes + sendBudget.overtakingBytesMax),
    (small) => {
      // Other responses may have used up the budget while this read was queued.
      if (small === undefined || sendBudget.callMustWait) return run();
      // The remaining work for a small response must not wait for budget either, even in a later event-loop
      // iteration.
      reservation.end();
      read.done(small.value, reservation);
    },
    failed,
    () => call.cancelled,
  );
}

function* trySmallRead<T>(
  steps: Steps<T>,
  reservation: ReadReservation,
  maxBytes: number,
): Steps<{ readonly value: T } | undefined> {
  try {
    for (;;) {
      const step = steps.next();
      // These bytes are not charged, so they must not outlive the step.
      if (reservation.bytes > maxBytes) return undefined;
      if (step.done) return { value: step.value };
      yield undefined;
    }
  } finally {
    steps.return(undefined as T);
  }
}

/**
 * Send budget check for response streams. After `hasCapacity` returns false, `onCapacity` or the call's
 * `onDrain` runs when the stream can continue.
 */
export class StreamBudget {
  readonly #call: GrpcCall;
  readonly #onCapacity: () => void;
  readonly #hasSmallResponses: boolean;
  /** Removes the stream from the wait queue. Set while it waits. */
  #cancelWait: (() => void) | undefined;
  #hasWaited = false;
  /** Set while the stream's next message may come from the store instead of from a new change. */
  isReplaying = false;

  /** With `hasSmallResponses`, the stream continues at every limit as long as its own responses leave. */
  constructor(call: GrpcCall, onCapacity: () => void, { hasSmallResponses = false } = {}) {
    this.#hasSmallResponses = hasSmallResponses;
    this.#call = call;
    this.#onCapacity = onCapacity;
  }

  get hasCapacity(): boolean {
    const { sendBudget } = this.#call.peer;
    if (this.#cancelWait !== undefined) return false;

    const waitsForClient = this.#call.waitIfUnread?.() === true;
    if (waitsForClient) return false;

    const producer = this.isReplaying ? "replay" : "message";
    if (sendBudget === undefined || sendBudget.allows(producer)) return true;
    if (this.#hasSmallResponses && this.#call.pendingBytes === 0) return true;

    this.#cancelWait = sendBudget.waitFor(producer, () => {
      this.#cancelWait = undefined;
      this.#onCapacity();
    });
    if (!this.#hasWaited) this.#call.onCancel(() => this.#cancelWait?.());
    this.#hasWaited = true;
    return false;
  }
}
