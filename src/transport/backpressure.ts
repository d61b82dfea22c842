/**
 * How handlers wait for the send budget: `deferCall` before a call starts, `runRead` and `runUnaryRead` while it reads from
 * the store, and `StreamBudget` before a message on an open stream. See "Memory for responses" in DESIGN.md.
 */
import type { EtcdError } from "../errors/etcd-error.ts";
import { errors } from "../errors/table.ts";
import type { DiskSteps, Steps } from "../lib/steps.ts";
import type { GrpcCall } from "./grpc.ts";
import { ReadReservation } from "./send-budget.ts";

/**
 * Runs `start` once the call's connection has capacity for another response, unless the call is cancelled first. Its
 * request counts against the request budget meanwhile, so a client that keeps sending is slowed down by flow control.
 * `failed` receives what `start` throws.
 */
export function deferCall(
  call: GrpcCall,
  requestBytes: number,
  start: () => void,
  failed: (cause: unknown) => void,
): void {
  const { sendBudget, requests } = call.peer;
  // Only pipelined HTTP/1.1 requests, which have no flow control, can reach this limit.
  if (requests !== undefined && requests.reservedBytes > requests.budget.maxBytes * 0.75) {
    call.fail(errors.tooManyRequests());
    return;
  }
  const release = requests?.retain(requestBytes);
  const cancelWait = sendBudget!.waitFor("call", () => {
    release?.();
    try {
      start();
    } catch (cause) {
      failed(cause);
    }
  });
  call.onCancel(() => {
    release?.();
    cancelWait();
  });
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
  /** May be called more than once; each call restarts the read. */
  readonly steps: (reservation: ReadReservation) => Steps<T>;
  readonly done: (value: T, reservation: ReadReservation) => unknown;
}

/** A read counts as small if it stays within this many bytes and steps. */
const smallReadBytes = 64 * 1024;
const smallReadSteps = 4;

/**
 * Runs a read within the send budget, letting small reads overtake large ones that are waiting. To find out
 * whether a read is small, it is run for a few steps; if it is not, the partial result is discarded and the
 * read restarts.
 */
export function runUnaryRead<T>(server: StepRunner, read: UnaryRead<T>): void {
  const { call, requestBytes, failed } = read;
  const { sendBudget } = call.peer;
  const run = () => {
    const reservation = new ReadReservation(sendBudget, requestBytes);
    if (sendBudget?.readMustWait === true) charge(call, reservation);
    const done = (value: T) => read.done(value, reservation);
    runRead(server, { call, reservation, steps: read.steps(reservation), done, failed });
  };
  if (sendBudget?.readMustWait !== true || sendBudget.callMustWait) {
    run();
    return;
  }
  const reservation = new ReadReservation(sendBudget, requestBytes);
  server.runSteps(
    trySmallRead(read.steps(reservation), reservation, requestBytes + smallReadBytes),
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
    for (let count = 0; count < smallReadSteps && reservation.bytes <= maxBytes; count++) {
      const step = steps.next();
      if (step.done && reservation.bytes <= maxBytes) return { value: step.value };
      yield undefined;
    }
    return undefined;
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

  /**
   * With `hasSmallResponses`, the stream continues whenever a unary call could start, even at the server's
   * limit.
   */
  constructor(call: GrpcCall, onCapacity: () => void, { hasSmallResponses = false } = {}) {
    this.#hasSmallResponses = hasSmallResponses;
    this.#call = call;
    this.#onCapacity = onCapacity;
  }

  get hasCapacity(): boolean {
    const { sendBudget } = this.#call.peer;
    if (this.#cancelWait !== undefined || this.#call.waitIfUnread?.() === true) return false;
    if (sendBudget?.streamMustWait !== true || (this.#hasSmallResponses && !sendBudget.callMustWait))
      return true;
    this.#cancelWait = sendBudget.waitFor("stream", () => {
      this.#cancelWait = undefined;
      this.#onCapacity();
    });
    if (!this.#hasWaited) this.#call.onCancel(() => this.#cancelWait?.());
    this.#hasWaited = true;
    return false;
  }
}
