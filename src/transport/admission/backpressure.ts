/**
 * How handlers wait for the send budget: `AdmittedRequest` before a call starts, `runRead` and `runUnaryRead` while it reads from
 * the store, and `StreamBudget` before a message on an open stream. docs/operations/memory.md states the rules.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { DiskSteps, Steps } from "../../lib/steps.ts";
import type { GrpcCall } from "../grpc.ts";
import { type Account, overheadBytes } from "./account.ts";
import { MessageCharge, throttledBytesMax } from "./request-budget.ts";
import { ReadReservation } from "./send-budget.ts";

/** The message of a single-request call, from its arrival until the handler no longer holds it. */
export class AdmittedRequest {
  readonly #charge: MessageCharge;
  /** Set while the handler has not started. */
  #cancelWait: (() => void) | undefined = undefined;

  private constructor(charge: MessageCharge) {
    this.#charge = charge;
  }

  /** Whether the handler may start at once, and the message be charged only if it is still running afterwards. Most gets are not. */
  static isTrivial({ sendBudget }: Account, bytes: number): boolean {
    return bytes <= throttledBytesMax && !sendBudget.callMustWait;
  }

  /** Charges a message of `bytes`. Returns undefined if the connection has used up its share and the call is not urgent. */
  static of(account: Account, bytes: number, isUrgent: boolean): AdmittedRequest | undefined {
    const charge = MessageCharge.forHandler(account, bytes + overheadBytes.handler, isUrgent);
    return charge && new AdmittedRequest(charge);
  }

  /** Runs `start`, which must not throw, once the connection has capacity for another response. */
  defer({ sendBudget }: Account, start: () => void): void {
    this.#cancelWait = sendBudget.waitFor("call", () => {
      this.#cancelWait = undefined;
      start();
    });
  }

  /**
   * The call was cancelled. A handler that does not listen for that still holds the request, and the `headBytes` of its
   * call, until it responds. Otherwise a client could make the server hold any amount by cancelling its calls. No
   * handler stops waiting for a token, so a connection without an identity is charged in either case.
   */
  onCancelled(isHandlerListening: boolean, headBytes: number): void {
    const isFreed = isHandlerListening && !this.#charge.account.isAnonymous;
    if (isFreed || this.#cancelWait !== undefined) this.release();
    else this.#charge.abandon(headBytes);
  }

  /** Idempotent. */
  release(): void {
    this.#cancelWait?.();
    this.#charge.release();
  }
}

/** Runs reads in time slices, and pauses one while its reservation cannot proceed. */
export interface StepRunner {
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

/** Runs a read, pausing it while the send budget is exhausted. */
export function runRead<T>(server: StepRunner, read: Read<T>): void {
  const { call, reservation, steps, done, failed } = read;
  reservation.isIdle = false;
  server.runSteps(
    steps,
    (value) => {
      reservation.isIdle = true;
      if (done(value) !== true) reservation.end();
    },
    (error) => {
      reservation.end();
      failed(error);
    },
    () => call.cancelled,
    reservation,
  );
  // Most reads have ended by now, and are never charged.
  charge(call, reservation);
}

function charge(call: GrpcCall, reservation: ReadReservation): void {
  if (!call.cancelled && reservation.charge()) call.onCancel(() => reservation.end());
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
 * whether a read is small, it is run until it exceeds `smallReadBytes`; then the partial result is discarded and the
 * read restarts.
 */
export function runUnaryRead<T>(server: StepRunner, read: UnaryRead<T>): void {
  const { call, requestBytes, failed } = read;
  const { sendBudget } = call.peer;
  if (call.cancelled) {
    failed(errors.contextCanceled());
    return;
  }
  const run = () => {
    const reservation = new ReadReservation(sendBudget, requestBytes);
    if (sendBudget?.readMustWait === true) charge(call, reservation);
    const done = (value: T) => read.done(value, reservation);
    runRead(server, { call, reservation, steps: read.steps(reservation), done, failed });
  };
  if (sendBudget?.readMustWait !== true || sendBudget.callMustWait || read.isLarge === true) {
    run();
    return;
  }
  const reservation = new ReadReservation(sendBudget, requestBytes);
  server.runSteps(
    trySmallRead(read.steps(reservation), reservation, requestBytes + sendBudget.smallReadBytes),
    (small) => {
      if (small === undefined) return run();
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
    if (this.#cancelWait !== undefined || this.#call.waitIfUnread?.() === true) return false;
    const kind = this.isReplaying ? "replay" : "stream";
    if (sendBudget?.mustWait(kind) !== true || (this.#hasSmallResponses && this.#call.pendingBytes === 0))
      return true;
    this.#cancelWait = sendBudget.waitFor(kind, () => {
      this.#cancelWait = undefined;
      this.#onCapacity();
    });
    if (!this.#hasWaited) this.#call.onCancel(() => this.#cancelWait?.());
    this.#hasWaited = true;
    return false;
  }
}
