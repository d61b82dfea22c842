/**
 * The order in which the threads of a shared store update a key. Without one, the holder wins every conflict.
 * A reservation is advisory: the comparison of the update's transaction still decides. See DESIGN.md.
 */
import { type Reservation, reservationMsMax } from "../../client/api/keyspace.ts";
import type { CallChannel, OpenCall, StreamListener } from "../../client/call-channel.ts";
import { CallQueue, type Ticket } from "../../client/concurrency/call-queue.ts";
import { noBytes } from "../../lib/bytes.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { CallHead } from "../role.ts";

/** The metadata has the keys. One empty message grants the reservation, and either side ends the call. */
export const reservePath = "/etclite.Sharing/Reserve";

/** A reservation of up to this length never counts as slow. */
const fastMsMax = 50;
/** After a slow reservation, the other threads go first for this multiple of the excess. */
const restFactor = 3;

/** The client's side. Returns undefined if the store cannot take a call now. */
export function reserve(channel: CallChannel, ids: readonly string[]): Reservation | undefined {
  const { promise: granted, resolve } = Promise.withResolvers<void>();
  const listener: StreamListener = {
    onMessage: () => {
      resolve();
      return true;
    },
    onEnd: () => resolve(),
  };

  const call = channel.openNow(reservePath, listener, { metadata: ids.map((id) => ["key", id]) });
  if (call === undefined) return undefined;

  const release = () => {
    call.cancel();
    resolve();
  };
  return { granted, release };
}

/** Opens a call of `reservePath`. */
export type Reserver = (head: CallHead, listener: StreamListener) => OpenCall;

interface Queues {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly store: CallQueue;
  /** Lets a thread have only one ticket per key in the store's queue, and none while it rests. */
  readonly thread: CallQueue;
}

/** The holder's side. */
export class Reservations {
  readonly #clock: Queues["clock"];
  readonly #queue = new CallQueue(1);

  constructor(clock: Queues["clock"]) {
    this.#clock = clock;
  }

  /** Call once for the holder's own thread, and once for each guest. */
  forThread(): Reserver {
    const queues = { clock: this.#clock, store: this.#queue, thread: new CallQueue(1) };
    return ({ metadata }, listener) => {
      const ids = metadata.map(([, id]) => id);
      return new ServedReservation(queues, ids, listener);
    };
  }
}

class ServedReservation implements OpenCall {
  readonly #queues: Queues;
  readonly #listener: StreamListener;
  readonly #threadTicket: Ticket;
  #storeTicket: Ticket | undefined;
  #grant: { readonly atMs: number; readonly waitedMs: number; readonly expiry: Timer } | undefined;
  #hasEnded = false;

  constructor(queues: Queues, ids: readonly string[], listener: StreamListener) {
    this.#queues = queues;
    this.#listener = listener;
    this.#threadTicket = queues.thread.enter(ids);
    void this.#wait(ids);
  }

  async #wait(ids: readonly string[]): Promise<void> {
    const { clock, store } = this.#queues;
    await this.#threadTicket.admitted;
    if (this.#hasEnded) return;

    const enteredMs = clock.monotonicMs();
    this.#storeTicket = store.enter(ids);
    await this.#storeTicket.admitted;
    if (this.#hasEnded) return;

    const atMs = clock.monotonicMs();
    const expiry = clock.after(reservationMsMax, () => {
      this.cancel();
      this.#listener.onEnd(undefined, false);
    });
    this.#grant = { atMs, waitedMs: atMs - enteredMs, expiry };
    this.#listener.onMessage(noBytes);
  }

  cancel(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;

    const restMs = restFactor * this.#excessMs();
    this.#grant?.expiry.cancel();
    this.#storeTicket?.leave();

    if (restMs > 0) this.#queues.clock.after(restMs, this.#threadTicket.leave);
    else this.#threadTicket.leave();
  }

  /**
   * How much longer than is fair this reservation has delayed others. Its own wait is the measure, so no
   * thread rests if all are slow, as on a slow disk.
   */
  #excessMs(): number {
    if (this.#grant === undefined || !this.#storeTicket!.hasWaiters()) return 0;

    const { atMs, waitedMs } = this.#grant;
    const heldMs = Math.min(this.#queues.clock.monotonicMs() - atMs, reservationMsMax);
    return heldMs - Math.max(fastMsMax, 2 * waitedMs);
  }

  send(): void {}

  halfClose(): void {}

  resume(): void {}
}
