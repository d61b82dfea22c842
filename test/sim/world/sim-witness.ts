/**
 * The witness's store. A request can be lost, take effect long after its sender has timed out or died, or
 * lose its response.
 */
import type { Prng } from "../../../src/lib/testing/prng.ts";
import { finalTerm } from "../../../src/replication/raft/witness/register.ts";
import type { Versioned, WitnessRecord, WitnessStore } from "../../../src/replication/raft/witness/store.ts";
import type { Events } from "./events.ts";
import type { SimMember } from "./sim-member.ts";

/** `lost` and `late` are fractions of the requests and of the responses. */
export const healthyLink = { oneWayMs: 25, lost: 0, late: 0, lateMs: 8_000 };

type Stored = Omit<Versioned, "storeId"> | undefined;

export class SimWitness {
  readonly #events: Events;
  readonly #random: Prng;
  #writes = 0;
  stored: Stored;
  /** Changes when the store is restored from its backup. */
  storeId = "hub";
  /** Members that use a copy of the store, with the same ID. */
  readonly copies = new Map<SimMember, { stored: Stored }>();
  /**
   * The time between the check of a condition and the write, during which another write can pass the check.
   */
  raceMs = 0;
  /** Whether writes are acknowledged and dropped. */
  forgets = false;
  link = healthyLink;
  /** Members whose requests get no response. */
  readonly cutOff = new Set<SimMember>();
  /** Members that start without `--witness`. */
  readonly unconfigured = new Set<SimMember>();
  ignoresConditions = false;
  isFull = false;
  requests = 0;
  /** The latest term that was granted, also if the record has been lost since. */
  grantedTerm = 0;

  constructor(events: Events, random: Prng) {
    this.#events = events;
    this.#random = random;
  }

  get record(): WitnessRecord | undefined {
    return this.stored && (JSON.parse(this.stored.value) as WitnessRecord);
  }

  /** The store as the current process of `member` sees it. */
  storeOf(member: SimMember): WitnessStore | undefined {
    if (this.unconfigured.has(member)) return undefined;
    const clock = member.clock!;
    const request = <T>(signal: AbortSignal, run: () => T, durationMs = 0) =>
      new Promise<T>((resolve, reject) => {
        this.requests++;
        signal.addEventListener("abort", () => reject(signal.reason));
        this.#carry(member, () => {
          const result = run();
          const respond = () => this.#carry(member, () => clock.run(() => resolve(result)));
          if (durationMs > 0) this.#events.after(durationMs, respond);
          else respond();
        });
      });
    const copy = () => this.copies.get(member) ?? this;
    const swap = (version: string | undefined, value: string): boolean => {
      if (version !== copy().stored?.version && !this.ignoresConditions) return false;

      const { term } = JSON.parse(value) as WitnessRecord;
      if (term !== finalTerm) this.grantedTerm = Math.max(this.grantedTerm, term);

      const write = () => {
        copy().stored = { value, version: String(++this.#writes) };
      };
      if (this.raceMs > 0) this.#events.after(this.raceMs, write);
      else if (!this.forgets) write();
      return true;
    };

    return {
      displayName: "sim://witness",
      mayRace: this.raceMs > 0,
      read: (signal) => request(signal, () => copy().stored && { ...copy().stored!, storeId: this.storeId }),
      swap: (version, value, signal) => {
        if (this.isFull) return Promise.reject(new Error("database space exceeded"));
        return request(signal, () => swap(version, value), this.raceMs);
      },
      delete: (signal) =>
        request(signal, () => {
          if (!this.forgets) copy().stored = undefined;
        }),
    };
  }

  #carry(member: SimMember, arrive: () => void): void {
    const { oneWayMs, lost, late, lateMs } = this.link;
    if (this.cutOff.has(member) || this.#random.chance(lost)) return;
    this.#events.after(this.#random.chance(late) ? this.#random.float() * lateMs : oneWayMs, arrive);
  }
}
