/** The witness's store. A request can be lost, take effect long after its sender has timed out or died, or lose its response. */
import type { Prng } from "../../../src/lib/prng.ts";
import type { Versioned, WitnessRecord, WitnessStore } from "../../../src/replication/raft/witness/store.ts";
import type { Events } from "./events.ts";
import type { SimMember } from "./sim-member.ts";

/** `lost` and `late` are fractions of the requests and of the responses. */
export const healthyLink = { oneWayMs: 25, lost: 0, late: 0, lateMs: 8_000 };

export class SimWitness {
  readonly #events: Events;
  readonly #random: Prng;
  #writes = 0;
  stored: Versioned | undefined;
  link = healthyLink;
  /** Members whose requests get no response. */
  readonly cutOff = new Set<SimMember>();
  /** Members that start without `--witness`. */
  readonly unconfigured = new Set<SimMember>();
  ignoresConditions = false;
  isFull = false;
  requests = 0;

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
    const request = <T>(signal: AbortSignal, run: () => T) =>
      new Promise<T>((resolve, reject) => {
        this.requests++;
        signal.addEventListener("abort", () => reject(signal.reason));
        this.#carry(member, () => {
          const result = run();
          this.#carry(member, () => clock.run(() => resolve(result)));
        });
      });
    return {
      displayName: "sim://witness",
      read: (signal) => request(signal, () => this.stored),
      swap: (version, value, signal) =>
        this.isFull
          ? Promise.reject(new Error("database space exceeded"))
          : request(signal, () => {
              if (version !== this.stored?.version && !this.ignoresConditions) return false;
              this.stored = { value, version: String(++this.#writes) };
              return true;
            }),
      delete: (signal) =>
        request(signal, () => {
          this.stored = undefined;
        }),
    };
  }

  #carry(member: SimMember, arrive: () => void): void {
    const { oneWayMs, lost, late, lateMs } = this.link;
    if (this.cutOff.has(member) || this.#random.chance(lost)) return;
    this.#events.after(this.#random.chance(late) ? this.#random.float() * lateMs : oneWayMs, arrive);
  }
}
