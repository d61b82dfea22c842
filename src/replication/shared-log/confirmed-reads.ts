/**
 * The linearizable reads and leadership checks that wait for a call to the store, and then for the state
 * machine.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { YieldingQueue } from "../../lib/yielding-queue.ts";
import type { StateMachine } from "../../state/state-machine.ts";

export interface Read {
  readonly ready: () => void;
  readonly failed: (error: EtcdError) => void;
}

/** The reads that arrived during one tick and wait for the same round. */
interface Batch {
  readonly round: number;
  readonly tick: number;
  readonly withState: Read[];
  /** These need only the confirmation. */
  readonly withoutState: Read[];
}

export class ConfirmedReads {
  readonly #machine: Pick<StateMachine, "whenApplied">;
  readonly #clock: Clock;
  readonly #ready: YieldingQueue<Read>;
  /** All batches that have not completed, oldest first. */
  readonly #pending = new Set<Batch>();
  #unconfirmed: Batch[] = [];
  #tick = 0;

  constructor(machine: Pick<StateMachine, "whenApplied">, clock: Clock) {
    this.#machine = machine;
    this.#clock = clock;
    this.#ready = new YieldingQueue(clock, ({ ready }) => ready());
  }

  add(round: number, read: Read, needsState: boolean): void {
    let batch = this.#unconfirmed.at(-1);
    if (batch?.round !== round || batch.tick !== this.#tick) {
      batch = { round, tick: this.#tick, withState: [], withoutState: [] };
      this.#unconfirmed.push(batch);
      this.#pending.add(batch);
    }
    (needsState ? batch.withState : batch.withoutState).push(read);
  }

  /** Completes the reads of all rounds up to `round`: at once, or when `index` is applied. */
  confirm(round: number, index: RaftIndex): void {
    while (this.#unconfirmed.length > 0 && this.#unconfirmed[0]!.round <= round) {
      const batch = this.#unconfirmed.shift()!;
      this.#ready.add(batch.withoutState.splice(0));
      this.#machine.whenApplied(index, () => {
        if (this.#pending.delete(batch)) this.#ready.add(batch.withState);
      });
    }
  }

  /** Call once per tick. Fails the reads that have waited for more than `timeoutTicks`. */
  tick(timeoutTicks: number, error: () => EtcdError): void {
    this.failBefore(++this.#tick - timeoutTicks, error);
  }

  /** Fails the reads that arrived before `tick`. */
  failBefore(tick: number, error: () => EtcdError): void {
    const expired = [...this.#pending].filter((batch) => batch.tick < tick);
    if (expired.length === 0) return;
    for (const batch of expired) this.#pending.delete(batch);
    this.#unconfirmed = this.#unconfirmed.filter((batch) => this.#pending.has(batch));
    const reads = expired.flatMap(({ withState, withoutState }) => [...withoutState, ...withState]);
    new YieldingQueue<Read>(this.#clock, ({ failed }) => failed(error())).add(reads);
  }
}
