/**
 * The network between simulated members. Any message may be lost, delayed, duplicated or reordered, and links
 * may be cut in one or both directions. Raft messages are encoded and decoded as on a real network.
 */
import { decodeMessage, encodeMessage } from "../../../src/codec/raft-message.ts";
import { type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import type { MemberId } from "../../../src/lib/ids.ts";
import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { Events } from "./events.ts";

/** Time to detect a connection whose other end has died. */
const livenessCheckMs = 300;

/** A network endpoint: a member's current process. */
export interface Station {
  /** Changes with each process. */
  readonly incarnation: number;
  readonly name: string;
  readonly isUp: boolean;
  receive(message: Message, from: Station): void;
  reportUnreachable(id: MemberId): void;
}

export interface NetworkSettings {
  /** `lost` and `duplicated` are fractions of all messages. */
  lost: number;
  duplicated: number;
  /** The fraction that is delayed by up to `lateMs`. */
  late: number;
  lateMs: number;
  /** Normal latency range. */
  minMs: number;
  maxMs: number;
}

export const healthyNetwork: NetworkSettings = {
  lost: 0,
  duplicated: 0,
  late: 0,
  lateMs: 0,
  minMs: 0.2,
  maxMs: 2,
};

export class Network {
  readonly #events: Events;
  readonly #random: Prng;
  readonly #byId = new Map<MemberId, Station>();
  /** Partitioned links, as "from>to" pairs of station names. */
  readonly #cuts = new Set<string>();
  /** When the link between each pair was last restored. */
  readonly #linkedSinceMs = new Map<string, number>();
  readonly #upSinceMs = new Map<string, number>();
  settings: NetworkSettings = healthyNetwork;
  /** Stands for the TLS handshake between two members. */
  admits = (_from: Station, _to: Station): boolean => true;
  lostCount = 0;
  sentCount = 0;

  constructor(events: Events, random: Prng) {
    this.#events = events;
    this.#random = random;
  }

  register(id: MemberId, station: Station): void {
    this.#byId.set(id, station);
    this.#upSinceMs.set(station.name, this.#events.nowMs);
  }

  station(id: MemberId): Station | undefined {
    return this.#byId.get(id);
  }

  cut(from: Station, to: Station): void {
    this.#cuts.add(`${from.name}>${to.name}`);
    this.#linkedSinceMs.set(pairOf(from, to), Number.POSITIVE_INFINITY);
  }

  heal(): void {
    this.#cuts.clear();
    for (const pair of this.#linkedSinceMs.keys()) this.#linkedSinceMs.set(pair, this.#events.nowMs);
  }

  get isFullyConnected(): boolean {
    return this.#cuts.size === 0;
  }

  isCut(from: Station, to: Station): boolean {
    return this.#cuts.has(`${from.name}>${to.name}`) || !this.admits(from, to);
  }

  /** The time at which two members became connected; undefined if they are not. */
  connectedSinceMs(from: Station, id: MemberId): number | undefined {
    const to = this.#byId.get(id);
    if (to === undefined || !to.isUp || this.isCut(from, to) || this.isCut(to, from)) return undefined;
    const linkedMs = this.#linkedSinceMs.get(pairOf(from, to)) ?? 0;
    return Math.max(linkedMs, this.#upSinceMs.get(from.name) ?? 0, this.#upSinceMs.get(to.name) ?? 0);
  }

  /** `there` returns the destination on arrival. */
  sendMessage(from: Station, message: Message, there: () => Station | undefined): void {
    const bytes = encodeMessage(message);
    // Raft tolerates duplicates, except of forwarded proposals, which would duplicate a client's write. TCP
    // prevents that in a real transport.
    const isDoubled = this.#random.chance(this.settings.duplicated) && message.type !== MessageType.prop;
    const copies = isDoubled ? 2 : 1;
    const arrive = (to: Station | undefined) => {
      if (to === undefined) {
        // A real transport detects some of its losses.
        if (this.#random.chance(0.3)) this.#back(() => from.reportUnreachable(message.to));
      } else {
        to.receive(decodeMessage(bytes), from);
      }
    };
    for (let i = 0; i < copies; i++) this.#carry(from, there, arrive);
  }

  /**
   * Sends a request to the station that `there` returns on arrival, and awaits the response. If either is
   * lost, rejects after a delay, like a timeout. `isThere` decides whether a station can receive the request
   * or the response.
   */
  requestAt<T>(
    from: Station,
    there: () => Station | undefined,
    handle: (to: Station) => Promise<T>,
    isThere: (station: Station) => boolean = ({ isUp }) => isUp,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const lose = () => {
        this.#events.after(500 + this.#random.below(1500), () => reject(new Error("connection lost")));
      };
      const arrive = (to: Station | undefined) => {
        if (to === undefined) {
          lose();
          return;
        }
        const back = (deliver: () => void) => {
          const returned = (found: Station | undefined) => (found === undefined ? lose() : deliver());
          this.#carry(to, () => from, returned, isThere);
        };
        let hasResponded = false;
        const respond = (deliver: () => void) => {
          hasResponded = true;
          back(deliver);
        };
        handle(to).then(
          (value) => respond(() => resolve(value)),
          (error: unknown) => respond(() => reject(error)),
        );
        // A process that dies drops its connections, and its promises never settle.
        const { incarnation } = to;
        const checkAlive = () => {
          if (hasResponded) return;
          if (to.incarnation === incarnation) this.#events.after(livenessCheckMs, checkAlive);
          else lose();
        };
        checkAlive();
      };
      this.#carry(from, there, arrive, isThere);
    });
  }

  /** Transmits one message. `arrive` receives the destination, or undefined if the message is lost. */
  #carry(
    from: Station,
    find: () => Station | undefined,
    arrive: (to: Station | undefined) => void,
    isThere: (station: Station) => boolean = ({ isUp }) => isUp,
  ): void {
    const { lost, late, lateMs, minMs, maxMs } = this.settings;
    const random = this.#random;
    const isLate = random.chance(late);
    const delayMs = isLate ? random.float() * lateMs : minMs + random.float() * (maxMs - minMs);
    const isLost = random.chance(lost);
    this.sentCount++;
    this.#events.after(delayMs, () => {
      const to = find();
      const arrives = !isLost && to !== undefined && isThere(to) && !this.isCut(from, to);
      if (!arrives) this.lostCount++;
      arrive(arrives ? to : undefined);
    });
  }

  #back(run: () => void): void {
    this.#events.after(1 + this.#random.below(20), run);
  }
}

const pairOf = (a: Station, b: Station): string => [a.name, b.name].sort().join("-");
