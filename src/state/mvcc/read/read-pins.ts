/** Gives multi-step reads their views, and tracks the revisions that the backend must keep for them. */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Layers } from "../overlay/layers.ts";
import { type ReadPin, ReadView } from "./read-view.ts";

export interface PinnedRead {
  /** The revision of the view. */
  readonly revision: Revision;
  /**
   * The oldest revision that the read needs, if that is an earlier one. It must not be physically compacted
   * yet.
   */
  readonly oldest?: Revision;
  /** See `ReadPin.expiresAfter`. Default: the oldest revision. */
  readonly expiresAfter?: Revision;
  readonly isStreamed?: boolean;
}

export class ReadPins {
  readonly #layers: Layers;
  readonly #pins = new Set<ReadPin>();
  #isClosed = false;
  /** Reads below this revision may have lost their pins. */
  #expiredBefore = 0;

  constructor(layers: Layers) {
    this.#layers = layers;
  }

  /**
   * Runs the steps that `start` returns on a pinned view, and releases the pin however they end.
   * @throws EtcdError ErrCompacted if the pin has expired and the read still needs a compacted revision;
   * Unavailable after `close`.
   */
  *read<Y, T>(
    { revision, oldest = revision, expiresAfter = oldest, isStreamed = false }: PinnedRead,
    start: (view: ReadView) => Generator<Y, T, undefined>,
  ): Generator<Y, T, undefined> {
    const pin = this.hold(oldest, expiresAfter, isStreamed);
    try {
      const steps = start(new ReadView(this.#layers, revision, pin));
      while (!this.#isClosed) {
        pin.hasAdvanced = true;
        const step = steps.next();
        if (step.done) return step.value;
        yield step.value;
      }
      throw new EtcdError(
        GrpcCode.unavailable,
        "etclite: the member installed a snapshot during the read; retry it",
      );
    } finally {
      this.release(pin);
    }
  }

  /** By default, the pin never expires, and its holder advances it. */
  hold(revision: Revision, expiresAfter = Number.POSITIVE_INFINITY, isStreamed = false): ReadPin {
    const pin = { revision, expiresAfter, isStreamed, hasAdvanced: true };
    this.#pins.add(pin);
    return pin;
  }

  /**
   * Pins the revision of a read that has ended in the current step, so that the read can be repeated. The pin
   * expires like that of a streamed read, and is released from the start if the read's own pin may have
   * expired.
   */
  retain(revision: Revision): ReadPin {
    const pin = this.hold(revision, revision, true);
    if (revision < this.#expiredBefore) this.release(pin);
    return pin;
  }

  /** Whether `pin` belongs to this store and has not been released. */
  has(pin: ReadPin): boolean {
    return this.#pins.has(pin);
  }

  release(pin: ReadPin): void {
    pin.revision = Number.POSITIVE_INFINITY as Revision;
    this.#pins.delete(pin);
  }

  /** The oldest pinned revision, or undefined if there are no pins. */
  get oldest(): Revision | undefined {
    let oldest: Revision | undefined;
    for (const { revision } of this.#pins) {
      if (oldest === undefined || revision < oldest) oldest = revision;
    }
    return oldest;
  }

  /** Fails all reads at their next step, because a snapshot has replaced the store. */
  close(): void {
    this.#isClosed = true;
  }

  /** Releases the pins of reads whose revision is below `before`. */
  expire(before: Revision): void {
    this.#expiredBefore = Math.max(this.#expiredBefore, before);
    for (const pin of this.#pins) if (pin.expiresAfter < before) this.release(pin);
  }

  /**
   * Like `expire`, but only for reads that a client can delay: streamed reads, and reads that have not taken
   * a step since the previous call.
   */
  expireSlow(before: Revision): void {
    this.#expiredBefore = Math.max(this.#expiredBefore, before);
    for (const pin of this.#pins) {
      if (pin.expiresAfter < before && (pin.isStreamed || !pin.hasAdvanced)) this.release(pin);
      pin.hasAdvanced = false;
    }
  }
}
