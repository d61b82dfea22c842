/**
 * Admission control for large client writes. Only a few are proposed at a time. The request timeout of a
 * waiting write has not started, so a burst takes longer instead of failing, and small writes do not queue
 * behind it.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { type ByteLimit, currentBytes, scaledLimit } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";

const MiB = 1024 * 1024;

/** Requests up to this size are proposed at once. */
export const smallWriteBytesMax = 16 * 1024;
const expiriesPerTick = 500;

export interface LargeWriteLimits {
  /**
   * The size of the proposal window. Large writes use half of it, which leaves capacity for small ones.
   * Default: 32 MiB.
   */
  readonly proposalBytesMax?: ByteLimit | undefined;
}

/** The call on whose behalf a request is proposed. */
export interface WriteSender {
  readonly peer: { readonly account?: { waitingRequests: number } | undefined };
  onCancel(callback: () => void): void;
}

export interface LargeWrite {
  readonly bytes: number;
  readonly sender: WriteSender;
  /** Proposes the request. Must call `completed` exactly once. */
  readonly propose: (completed: (error: EtcdError | undefined) => void) => void;
  /** Called instead of `propose` if the request expires or is cancelled while it waits. */
  readonly fail: (error: EtcdError) => void;
}

export class LargeWrites {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #proposedBytesMax: ByteLimit;
  /**
   * In arrival order, with the time of arrival. They keep their reservations, so flow control blocks further
   * senders.
   */
  readonly #waiting = new Map<LargeWrite, number>();
  #proposedBytes = 0;
  #lastSuccessMs = Number.NEGATIVE_INFINITY;
  #isAdmitting = false;

  constructor(clock: Pick<Clock, "monotonicMs">, limits: LargeWriteLimits = {}) {
    this.#proposedBytesMax = scaledLimit(limits.proposalBytesMax ?? 32 * MiB, 1 / 2);
    this.#clock = clock;
  }

  /** The number of writes that wait to be proposed. */
  get waiting(): number {
    return this.#waiting.size;
  }

  add(write: LargeWrite): void {
    if (this.#waiting.size === 0 && this.#proposedBytes < currentBytes(this.#proposedBytesMax)) {
      this.#propose(write);
      return;
    }
    const { sender } = write;
    if (sender.peer.account) sender.peer.account.waitingRequests++;
    this.#waiting.set(write, this.#clock.monotonicMs());
    // The client may retry, so a cancelled write must not be proposed later.
    sender.onCancel(() => {
      if (this.#remove(write)) write.fail(errors.contextCanceled());
    });
  }

  /** Fails the writes that have waited for `timeoutMs`, unless a large write succeeded within that time. */
  tick(timeoutMs: number): void {
    const beforeMs = this.#clock.monotonicMs() - timeoutMs;
    if (this.#lastSuccessMs > beforeMs) return;
    let count = 0;
    for (const [write, sinceMs] of this.#waiting) {
      if (sinceMs > beforeMs || count === expiriesPerTick) return;

      count++;
      this.#remove(write);
      write.fail(errors.contextDeadlineExceeded());
    }
  }

  #remove(write: LargeWrite): boolean {
    const wasWaiting = this.#waiting.delete(write);
    if (!wasWaiting) return false;

    const { account } = write.sender.peer;
    if (account) account.waitingRequests--;
    return true;
  }

  #propose(write: LargeWrite): void {
    this.#proposedBytes += write.bytes;
    write.propose((error) => {
      this.#proposedBytes -= write.bytes;
      if (!error) this.#lastSuccessMs = this.#clock.monotonicMs();
      this.#admit();
    });
  }

  /**
   * Proposes waiting writes up to the limit. A write that is rejected synchronously re-enters this method,
   * which then does nothing.
   */
  #admit(): void {
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    for (const write of this.#waiting.keys()) {
      if (this.#proposedBytes >= currentBytes(this.#proposedBytesMax)) break;
      this.#remove(write);
      this.#propose(write);
    }
    this.#isAdmitting = false;
  }
}
