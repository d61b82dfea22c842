/**
 * Tracks the revisions that multi-step reads are using. The backend must not remove versions that such a read
 * still needs.
 */
import { errors } from "../../errors/table.ts";
import type { Revision } from "../../lib/ids.ts";

/** Held by one read from its first step to its last. */
export interface ReadPin {
  /** The highest revision at which the backend may be physically compacted while the pin is held. */
  revision: Revision;
  expired: boolean;
  /** The pin never expires. Its holder advances it. */
  readonly permanent: boolean;
  /** The client sets the pace of the read, as in RangeStream. */
  isStreamed: boolean;
  /** The read has taken a step since the last `expireSlow`. */
  hasAdvanced: boolean;
}

export class ReadPins {
  readonly #pins = new Set<ReadPin>();

  hold(revision: Revision, permanent = false): ReadPin {
    const pin = { revision, expired: false, permanent, isStreamed: false, hasAdvanced: true };
    this.#pins.add(pin);
    return pin;
  }

  release(pin: ReadPin): void {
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

  /** Expires all reads. Called before the store is closed. */
  expireAll(): void {
    this.expire(Number.POSITIVE_INFINITY as Revision);
  }

  /** Expires reads pinned below revision `before`. Each fails with ErrCompacted at its next step. */
  expire(before: Revision): void {
    for (const pin of this.#pins) if (pin.revision < before) this.#expire(pin);
  }

  /**
   * Like `expire`, but only for reads that a client can delay: streamed reads, and reads that have not taken
   * a step since the previous call.
   */
  expireSlow(before: Revision): void {
    for (const pin of this.#pins) {
      if (pin.revision < before && (pin.isStreamed || !pin.hasAdvanced)) this.#expire(pin);
      pin.hasAdvanced = false;
    }
  }

  #expire(pin: ReadPin): void {
    if (pin.permanent) return;
    pin.expired = true;
    this.#pins.delete(pin);
  }
}

/**
 * A read must call this after each pause, before it accesses the backend again. It also records that the read
 * has advanced.
 * @throws EtcdError ErrCompacted if the pin has expired.
 */
export function assertNotExpired(pin: ReadPin): void {
  if (pin.expired) throw errors.compacted();
  pin.hasAdvanced = true;
}

/** Runs a read with `revision` pinned, and releases the pin however the read ends. */
export function* whilePinned<Y, T>(
  pins: ReadPins,
  revision: Revision,
  steps: Generator<Y, T, undefined>,
  isStreamed = false,
): Generator<Y, T, undefined> {
  let step = steps.next();
  // Most reads finish in one step and need no pin.
  if (step.done) return step.value;
  const pin = pins.hold(revision);
  pin.isStreamed = isStreamed;
  try {
    while (!step.done) {
      yield step.value;
      assertNotExpired(pin);
      step = steps.next();
    }
    return step.value;
  } finally {
    pins.release(pin);
  }
}
