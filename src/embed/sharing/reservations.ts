/**
 * The order in which the threads of a shared store update a key. Without one, the holder wins every conflict.
 * A reservation is advisory: the comparison of the update's transaction still decides. See DESIGN.md.
 */
import { type Reservation, reservationMsMax } from "../../client/api/keyspace.ts";
import type { CallChannel, OpenCall, StreamListener } from "../../client/call-channel.ts";
import { CallQueue, type Ticket } from "../../client/concurrency/call-queue.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { CallHead } from "../role.ts";

/**
 * The metadata has the keys, under the name "slow" if the update's function is. A message grants the
 * reservation, and its byte is 1 after a wait. Either side ends the call.
 */
export const reservePath = "/etclite.Sharing/Reserve";

/** A function or a reservation of up to this length never counts as slow. */
const fastMsMax = 50;
/** After a slow reservation, the other threads go first for this multiple of the excess. */
const restFactor = 3;

/** The client's side. Returns undefined if the store cannot take a call now. */
export function reserve(
  channel: CallChannel,
  ids: readonly string[],
  changeMs: number,
): Reservation | undefined {
  const { promise: granted, resolve } = Promise.withResolvers<void>();
  let hasWaited = true;
  const listener: StreamListener = {
    onMessage: ([flag]) => {
      hasWaited = flag === 1;
      resolve();
      return true;
    },
    onEnd: () => resolve(),
  };

  const name = changeMs > fastMsMax ? "slow" : "key";
  const call = channel.openNow(reservePath, listener, { metadata: ids.map((id) => [name, id]) });
  if (call === undefined) return undefined;

  const release = () => {
    call.cancel();
    resolve();
  };
  return { granted, hasWaited: () => hasWaited, release };
}

/** Opens a call of `reservePath`. */
export type Reserver = (head: CallHead, listener: StreamListener) => OpenCall;

/** What the reservations of all threads have in common. */
interface Shared {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly queue: CallQueue;
  /** The length of the last reservation that another has waited for. */
  lastHeldMs: number;
}

/** The holder's side. */
export class Reservations {
  readonly #shared: Shared;
  /** Slow functions count as one thread, so that their number does not matter to the fast ones. */
  readonly #slowQueue = new CallQueue(1);

  constructor(clock: Shared["clock"]) {
    this.#shared = { clock, queue: new CallQueue(1), lastHeldMs: 0 };
  }

  /** Call once for the holder's own thread, and once for each guest. */
  forThread(): Reserver {
    // A thread has only one ticket per key in the shared queue, and none while it rests.
    const threadQueue = new CallQueue(1);

    return ({ metadata }, listener) => {
      const ids = metadata.map(([, id]) => id);
      const queue = metadata[0]?.[0] === "slow" ? this.#slowQueue : threadQueue;
      return new ServedReservation(this.#shared, queue.enter(ids), ids, listener);
    };
  }
}

class ServedReservation implements OpenCall {
  readonly #shared: Shared;
  readonly #listener: StreamListener;
  readonly #threadTicket: Ticket;
  #sharedTicket: Ticket | undefined;
  #grant: { readonly atMs: number; readonly fairMs: number; readonly expiry: Timer } | undefined;
  #hasEnded = false;

  constructor(shared: Shared, threadTicket: Ticket, ids: readonly string[], listener: StreamListener) {
    this.#shared = shared;
    this.#listener = listener;
    this.#threadTicket = threadTicket;
    void this.#wait(ids);
  }

  async #wait(ids: readonly string[]): Promise<void> {
    const { clock, queue } = this.#shared;
    await this.#threadTicket.admitted;
    if (this.#hasEnded) return;

    this.#sharedTicket = queue.enter(ids);
    const { admitted } = this.#sharedTicket;
    await admitted;
    if (this.#hasEnded) return;

    // The predecessor is the measure, so no thread rests if all are slow, as on a slow disk. A slow
    // thread without one will have one next time: the thread that it has delayed.
    const predecessorMs = admitted === undefined ? Number.POSITIVE_INFINITY : this.#shared.lastHeldMs;
    const fairMs = Math.max(fastMsMax, 2 * predecessorMs);

    const expiry = clock.after(reservationMsMax, () => {
      this.cancel();
      this.#listener.onEnd(undefined, false);
    });
    this.#grant = { atMs: clock.monotonicMs(), fairMs, expiry };

    const hasWaited = admitted !== undefined || this.#threadTicket.admitted !== undefined;
    this.#listener.onMessage(Uint8Array.of(Number(hasWaited)));
  }

  cancel(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;

    const restMs = restFactor * this.#endGrant();
    this.#sharedTicket?.leave();

    if (restMs > 0) this.#shared.clock.after(restMs, this.#threadTicket.leave);
    else this.#threadTicket.leave();
  }

  /** Returns how many milliseconds longer than is fair this reservation has delayed others. */
  #endGrant(): number {
    if (this.#grant === undefined) return 0;

    const { atMs, fairMs, expiry } = this.#grant;
    expiry.cancel();
    if (!this.#sharedTicket!.hasWaiters()) return 0;

    const heldMs = Math.min(this.#shared.clock.monotonicMs() - atMs, reservationMsMax);
    this.#shared.lastHeldMs = heldMs;
    return heldMs - fairMs;
  }

  send(): void {}

  halfClose(): void {}

  resume(): void {}
}
