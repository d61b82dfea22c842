import { noteGarbage } from "../../runtime/memory/memory-pressure.ts";

/** A read up to this size is small. It is not charged if it ends in its first time slice. */
export const smallReadBytes = 64 * 1024;

/** The part of a `ConnectionSendBudget` that a reservation uses. */
export interface ReadBudget {
  readonly reads: Set<ReadReservation>;
  readonly callMustWait: boolean;
  readonly isServerOverLimit: boolean;
  allows(producer: "read", read: ReadReservation): boolean;
  changeReserved(bytes: number): void;
  changePausedReads(count: number): void;
}

/** The part of a `GrpcCall` that a reservation uses. */
interface ReadingCall {
  readonly peer: { readonly sendBudget?: ReadBudget | undefined };
  readonly cancelled: boolean;
  onCancel(callback: () => void): void;
}

/**
 * The memory that one read from the store holds until its response is queued. It counts against the send
 * budget from `charge` to `end`.
 */
export class ReadReservation {
  /** Undefined for an in-process call, which is not limited. */
  readonly budget: ReadBudget | undefined;
  /** Size of the request plus the data read so far. */
  bytes: number;
  /** What its next step, or the caller of a read that only measures, will take. It waits until that fits. */
  neededBytes = 0;
  isEnded = false;
  /** Set while a streaming read waits for its client, so that another read can have the turn. */
  isIdle = false;
  readonly #call: ReadingCall;
  /** `budget`, while the bytes count against it. */
  #charged: ReadBudget | undefined;
  #resume: (() => void) | undefined;

  constructor(call: ReadingCall, requestBytes: number) {
    this.#call = call;
    this.budget = call.peer.sendBudget;
    this.bytes = requestBytes;
  }

  get isPaused(): boolean {
    return this.#resume !== undefined;
  }

  add(bytes: number): void {
    noteGarbage(bytes);
    this.bytes += bytes;
    this.#charged?.changeReserved(bytes);
  }

  /** Starts counting against the budget, until `end` or the cancellation of the call. Idempotent. */
  charge(): void {
    const { budget } = this;
    if (budget === undefined || this.#charged !== undefined) return;
    if (this.isEnded || this.#call.cancelled) return;

    this.#charged = budget;
    budget.reads.add(this);
    budget.changeReserved(this.bytes);
    this.#call.onCancel(() => this.end());
  }

  /** Whether the read may take its next step. Charges it first if it is no longer small. */
  canProceed(): boolean {
    if (this.bytes > smallReadBytes) this.charge();
    return this.#charged === undefined || this.#charged.allows("read", this);
  }

  /**
   * Calls `resume` once there is capacity or the reservation has ended. Requires that `canProceed` is false.
   */
  wait(resume: () => void): void {
    this.#resume = resume;
    this.budget!.changePausedReads(1);
  }

  resume(): void {
    const resume = this.#resume;
    if (resume === undefined) return;
    this.#resume = undefined;
    this.budget!.changePausedReads(-1);
    resume();
  }

  /** Releases the bytes, because the response has been queued or the call has failed. Idempotent. */
  end(): void {
    const budget = this.#charged;
    this.#charged = undefined;
    this.isEnded = true;
    budget?.reads.delete(this);
    budget?.changeReserved(-this.bytes);
    this.resume();
  }
}
