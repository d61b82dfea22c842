/**
 * Backpressure for reads that buffer their response. A read pauses while its connection or the server exceeds
 * the send budget, and releases its reservation however it terminates.
 */
import type { EtcdError } from "../errors/etcd-error.ts";
import type { DiskSteps, Steps } from "../lib/steps.ts";
import type { Gate } from "../state/cooperative-scheduler.ts";
import type { ReadReservation } from "../transport/connection-send-budget.ts";
import { deferCall, type GrpcCall } from "../transport/grpc.ts";
import type { RpcServer } from "./rpc-server.ts";
import { statusOf } from "./status-of.ts";

/**
 * Tracks the bytes that one call has buffered, and pauses its read when the send budget is exhausted.
 * In-process calls are not limited.
 */
export class ResponseGate implements Gate {
  readonly #call: GrpcCall;
  readonly #requestBytes: number;
  #reservation: ReadReservation | undefined;
  #bytes = 0;
  #isEnded = false;
  #isIdle = false;

  /** @param requestBytes Memory that the call holds while it waits. */
  constructor(call: GrpcCall, requestBytes: number) {
    this.#call = call;
    this.#requestBytes = requestBytes;
  }

  /** Accounts for `bytes` more that stay buffered until the response is queued. */
  add(bytes: number): void {
    this.#bytes += bytes;
    this.#reservation?.add(bytes);
  }

  /** Total bytes read for the call. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Reserves send budget for a read that continues in a later event-loop iteration. Most reads finish earlier
   * and never need a reservation.
   */
  reserve(): void {
    const { sendBudget } = this.#call.peer;
    if (this.#isEnded || this.#reservation !== undefined || sendBudget === undefined || this.#call.cancelled)
      return;
    const reservation = sendBudget.reserve(this.#requestBytes);
    this.#reservation = reservation;
    reservation.isIdle = this.#isIdle;
    reservation.add(this.#bytes);
    this.#call.onCancel(() => reservation.end());
  }

  /** Marks a streaming read as waiting for its client, or as running again. */
  setIdle(isIdle: boolean): void {
    if (this.#reservation !== undefined) this.#reservation.isIdle = isIdle;
    this.#isIdle = isIdle;
  }

  isOpen(): boolean {
    return this.#reservation === undefined || this.#reservation.canProceed();
  }

  wait(resume: () => void): void {
    this.#reservation!.wait(resume);
  }

  /** Releases the reservation, after the response is queued or the read has failed. */
  end(): void {
    this.#isEnded = true;
    this.#reservation?.end();
  }
}

export interface Read<T> {
  readonly call: GrpcCall;
  readonly gate: ResponseGate;
  /** The steps must report the bytes that they buffer to `gate`. */
  readonly steps: DiskSteps<T>;
  /** Queues the response. Returns true if the call continues with the same gate. */
  readonly done: (value: T) => unknown;
  readonly failed: (error: EtcdError) => void;
}

/** Runs a read, pausing it while the send budget is exhausted. */
export function runRead<T>(server: Pick<RpcServer, "runSteps">, read: Read<T>): void {
  const { call, gate, steps, done, failed } = read;
  gate.setIdle(false);
  server.runSteps(
    steps,
    (value) => {
      gate.setIdle(true);
      if (done(value) !== true) gate.end();
    },
    (error) => {
      gate.end();
      failed(error);
    },
    () => call.cancelled,
    gate,
  );
  gate.reserve();
}

/** A read that produces a single response. */
export interface UnaryRead<T> extends Omit<Read<T>, "gate" | "steps" | "done"> {
  /** Size of the request. */
  readonly requestBytes: number;
  /** May be called more than once; each call restarts the read. */
  readonly steps: (gate: ResponseGate) => Steps<T>;
  readonly done: (value: T, gate: ResponseGate) => unknown;
}

/** A read counts as small if it stays within this many bytes and steps. */
const smallReadBytes = 64 * 1024;
const smallReadSteps = 4;

/**
 * Runs a read within the send budget, letting small reads overtake large ones that are waiting. To find out
 * whether a read is small, it is run for a few steps; if it is not, the partial result is discarded and the
 * read restarts.
 */
export function runUnaryRead<T>(server: Pick<RpcServer, "runSteps">, read: UnaryRead<T>): void {
  const { call, requestBytes, failed } = read;
  const { sendBudget } = call.peer;
  const run = () => {
    const gate = new ResponseGate(call, requestBytes);
    if (sendBudget?.isSaturatedForReads === true) gate.reserve();
    const done = (value: T) => read.done(value, gate);
    runRead(server, { call, gate, steps: read.steps(gate), done, failed });
  };
  if (sendBudget?.isSaturatedForReads !== true || sendBudget.isSaturated) {
    run();
    return;
  }
  const gate = new ResponseGate(call, requestBytes);
  server.runSteps(
    trySmallRead(read.steps(gate), gate),
    (small) => {
      if (small === undefined) return run();
      // The remaining work for a small response must not wait for budget either, even in a later event-loop
      // iteration.
      gate.end();
      read.done(small.value, gate);
    },
    failed,
    () => call.cancelled,
  );
}

function* trySmallRead<T>(steps: Steps<T>, gate: ResponseGate): Steps<{ readonly value: T } | undefined> {
  try {
    for (let count = 0; count < smallReadSteps && gate.bytes <= smallReadBytes; count++) {
      const step = steps.next();
      if (step.done && gate.bytes <= smallReadBytes) return { value: step.value };
      yield undefined;
    }
    return undefined;
  } finally {
    steps.return(undefined as T);
  }
}

/**
 * Defers a call whose connection has unread responses. Calls `start` once send budget is available, unless
 * the call has ended by then.
 */
export function startWhenBudgetAllows(
  call: GrpcCall,
  message: Uint8Array,
  start: (call: GrpcCall, message: Uint8Array) => void,
): void {
  deferCall(call, message.length, () => {
    try {
      start(call, message);
    } catch (error) {
      call.fail(statusOf(error));
    }
  });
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

  /** `hasSmallResponses`: the stream continues whenever a unary call could start, even at the server's limit. */
  constructor(call: GrpcCall, onCapacity: () => void, { hasSmallResponses = false } = {}) {
    this.#hasSmallResponses = hasSmallResponses;
    this.#call = call;
    this.#onCapacity = onCapacity;
  }

  get hasCapacity(): boolean {
    const { sendBudget } = this.#call.peer;
    if (this.#cancelWait !== undefined || this.#call.waitIfUnread?.() === true) return false;
    if (sendBudget?.isFull !== true || (this.#hasSmallResponses && !sendBudget.isSaturated)) return true;
    this.#cancelWait = sendBudget.waitForStream(() => {
      this.#cancelWait = undefined;
      this.#onCapacity();
    });
    if (!this.#hasWaited) this.#call.onCancel(() => this.#cancelWait?.());
    this.#hasWaited = true;
    return false;
  }
}
