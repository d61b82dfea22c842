/**
 * The admission policy of a group of listeners: its connection limit and its budgets.
 * docs/internals/admission.md states the rules.
 */

import type { ByteLimit } from "../../lib/byte-limit.ts";
import type { YieldClock } from "../../lib/yielding-queue.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { CoarseTimers } from "../timers/coarse-timers.ts";
import {
  Account,
  type AccountHost,
  type AccountOwner,
  type Authenticator,
  overheadBytes,
} from "./account.ts";
import { ClientMemory, type MemoryLimit } from "./client-memory.ts";
import { type Overdraft, RequestBudget } from "./request-budget.ts";
import { type SendLimits, ServerSendBudget } from "./send-budget.ts";

/** File descriptors reserved for the WAL, the database and peer connections, as in etcd. */
const reservedFiles = 150;
/** Assumed open file limit if the system does not report one. */
const defaultOpenFiles = 10_000;

/** The part of `reservedFiles` that is set aside for connections to the peer port. */
const reservedPeerFiles = 64;

/** Returns the peer port's connection limit (64 to 1,024), given the open file limit (NaN if unknown). */
export function peerConnectionsMaxFor(openFilesMax: number): number {
  const files = openFilesMax > 0 ? openFilesMax : defaultOpenFiles;
  return Math.max(reservedPeerFiles, Math.min(1024, Math.floor((files - 1024) / 8)));
}

/**
 * Returns the client connection limit, given the open file limit (NaN if unknown) and the peer port's
 * connection limit.
 */
export function connectionsMaxFor(openFilesMax: number, peerConnections = 0): number {
  const files = openFilesMax > 0 ? openFilesMax : defaultOpenFiles;
  const reserved = Math.min(reservedFiles, files >> 1);
  const extraPeerFiles = Math.max(0, peerConnections - reservedPeerFiles);
  return files - reserved - extraPeerFiles;
}

/**
 * At the limit, connections that are at least this old are closed first. A newer one may be about to send a
 * request, since clients often connect in bursts.
 */
const idleGraceMs = 1_000;
/** A burst of this many new connections is never a flood. */
const burstConnections = 64;
/**
 * The fraction of the connections that may have an identity. The rest keeps health checks and logins
 * possible.
 */
const identifiedShare = 15 / 16;
/** While memory is short, a connection without a call is replaced once it has been idle for this long. */
const unusedMs = 60_000;
/** Limits the time that one request for memory spends on closing connections. */
const closedPerRequestMax = 32;
/** While new connections replace others, they are served at this interval. */
const turnMs = 100;
/** The longest wait for a turn. Shorter than the dial timeout of etcdctl. */
const turnWaitMsMax = 1_500;
/** The estimated memory of a connection whose protocol is still unknown. */
const undecidedBytes = overheadBytes.connection / 2;
const memoryShortReason = "too many connections for the member's memory (see --memory-limit)";

export interface AdmissionLimits {
  /** Without it, long-lived state is unlimited, and the budgets below are never exceeded. */
  readonly memory?: MemoryLimit | undefined;
  readonly connectionsMax: number;
  /** Memory for the requests of connections with an identity. */
  readonly requestBytes: ByteLimit;
  /** Memory for everything that connections without an identity hold, including their responses. */
  readonly anonymousBytes: ByteLimit;
  readonly send: Partial<SendLimits>;
}

const defaultLimits: AdmissionLimits = {
  connectionsMax: 16_384,
  requestBytes: 256 * 1024 * 1024,
  anonymousBytes: 32 * 1024 * 1024,
  send: {},
};

/** A server whose connections count toward the limit. */
export interface AdmittingServer {
  /** Connections whose protocol is still unknown, which have no account yet. */
  readonly undecidedConnections: number;
  /** Closes the oldest of those. Returns false if none is at least `minAgeMs` old. */
  closeOldestUndecided(minAgeMs: number): boolean;
  /**
   * Closes the connection with an identity that has been idle longest. Returns false if none has been idle
   * for `minAgeMs`.
   */
  closeOldestIdle(minAgeMs: number): boolean;
}

export class Admission implements AccountHost {
  readonly requests: RequestBudget;
  readonly anonymous: RequestBudget;
  readonly responses: ServerSendBudget;
  readonly clock: AccountHost["clock"];
  readonly memory: ClientMemory;
  readonly rejections = { call: 0, watcher: 0, connection: 0 };
  readonly surplus = new Set<Account>();
  anonymousKeptBytes = 0;
  pausedConnections = 0;
  readonly #connectionsMax: number;
  readonly #servers: AdmittingServer[] = [];
  /** When a new connection last replaced a surplus one, other than in a flood. */
  #replacedMs = Number.NEGATIVE_INFINITY;
  /** New connections that wait for their turn, oldest first. */
  readonly #arrivals = new Set<(isServed: boolean) => void>();
  #isSurplusAnonymous = false;
  #isTurnScheduled = false;
  /** The undecided connections whose TLS handshake waits for its start. */
  #waitingHellos = 0;

  constructor(
    limits: Partial<AdmissionLimits> = {},
    timers = new CoarseTimers(),
    base: YieldClock = systemClock,
  ) {
    const { connectionsMax, requestBytes, anonymousBytes, send } = { ...defaultLimits, ...limits };
    const clock = {
      ...base,
      monotonicMs: () => timers.now(),
      after: (delayMs: number, callback: () => void) => timers.arm(delayMs, { onTimer: callback }),
    };
    this.clock = clock;
    this.#connectionsMax = connectionsMax;

    const memory = new ClientMemory(limits.memory ?? { limitBytes: Number.POSITIVE_INFINITY }, clock);
    this.memory = memory;

    const anonymous: Overdraft = {
      mayHold: () => false,
      tolerates: () => (memory.isCritical ? "none" : "small"),
    };
    const identified: Overdraft = {
      mayHold: (bytes) => memory.isBelow("short", bytes),
      tolerates: () => (memory.isBelow("high") ? "all" : anonymous.tolerates()),
    };
    this.requests = new RequestBudget(requestBytes, clock, limits.memory && identified);
    this.anonymous = new RequestBudget(anonymousBytes, clock, limits.memory && anonymous);
    this.responses = new ServerSendBudget(clock, send);
  }

  get #surplusMax(): number {
    return this.memory.reserveBytes / overheadBytes.connection / 2;
  }

  join(server: AdmittingServer): void {
    this.#servers.push(server);
  }

  /**
   * Opens the account of a new connection. An anonymous one gets its identity from `Account.identify` or
   * `Account.trust`.
   */
  open(owner: AccountOwner, isAnonymous: boolean, authenticator?: Authenticator): Account {
    const fits = this.makeFit(overheadBytes.connection);
    if (fits && this.surplus.size > 0) this.surplus.clear();

    // A connection for which there is no memory replaces an unused one if it can, and is surplus otherwise.
    const hasReplacedUnused = !fits && this.#closeIdle(unusedMs);
    const isSurplus = !fits && !hasReplacedUnused;
    if (isSurplus && this.surplus.size >= this.#surplusMax) this.#closeSurplus();

    const account = new Account(this, owner, isAnonymous, authenticator);
    if (isSurplus) this.surplus.add(account);
    return account;
  }

  /**
   * Closes an old surplus connection of the larger group, so that a flood without an identity replaces only
   * itself.
   */
  #closeSurplus(): void {
    const all = [...this.surplus];
    const anonymous = all.filter(({ isAnonymous }) => isAnonymous);
    this.#isSurplusAnonymous = anonymous.length > all.length / 2;

    const isFlood = this.anonymous.accounts.size > 2 * this.#surplusMax;
    this.#replacedMs = isFlood ? Number.NEGATIVE_INFINITY : this.clock.monotonicMs();

    if (this.#isSurplusAnonymous) {
      anonymous[0]?.evict(memoryShortReason);
      return;
    }

    // Calls in progress are spared, but not at the cost of the newer half, which may not have had time for a
    // call.
    const idle = all.find(({ heldBytes }, at) => heldBytes === 0 && at < all.length / 2);
    const victim = idle ?? all[0];
    victim?.evict(memoryShortReason);
  }

  /**
   * Calls `done` when a new connection may be read, or with false if it must be closed. If that is later,
   * returns a function that cancels the wait.
   * A replaced gRPC client reconnects at once and replaces the next, so without turns none would have time
   * for a call.
   */
  serveInTurn(done: (isServed: boolean) => void): (() => void) | undefined {
    const isReplacing = this.clock.monotonicMs() - this.#replacedMs <= idleGraceMs;
    if (!isReplacing) {
      done(true);
      return undefined;
    }

    const arrivalsMax = (this.#surplusMax * turnWaitMsMax) / idleGraceMs;
    if (this.#arrivals.size >= arrivalsMax) {
      // A closed client backs off. A flood does not, and would leave the others no turn.
      if (!this.#isSurplusAnonymous) this.rejections.connection++;
      this.#endWaits(1, this.#isSurplusAnonymous);
    }

    this.#arrivals.add(done);
    this.#scheduleTurn();
    return () => this.#arrivals.delete(done);
  }

  /** Ends the oldest `count` waits, rounded down, but at least one. */
  #endWaits(count: number, isServed: boolean): void {
    for (const done of this.#arrivals) {
      this.#arrivals.delete(done);
      done(isServed);
      count--;
      if (count < 1) return;
    }
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled || this.#arrivals.size === 0) return;
    this.#isTurnScheduled = true;
    this.clock.after(turnMs, () => {
      this.#isTurnScheduled = false;
      this.#endWaits((this.#surplusMax * turnMs) / idleGraceMs, true);
      this.#scheduleTurn();
    });
  }

  makeFit(bytes: number, extraBytes = this.memory.reserveBytes): boolean {
    const { memory, requests } = this;
    for (let closed = 0; !memory.fits(bytes, extraBytes); closed++) {
      if (requests.heldBytes > requests.maxBytes) requests.relieveLater();

      const isFlood = this.anonymousKeptBytes > memory.reserveBytes;
      if (!isFlood || closed === closedPerRequestMax) return false;

      const hasClosed = this.#closeAnonymous(idleGraceMs, memoryShortReason);
      if (!hasClosed) return false;
    }
    return true;
  }

  get #undecided(): number {
    let count = 0;
    for (const server of this.#servers) count += server.undecidedConnections;
    return count;
  }

  /** Returns whether a new connection may be accepted, closing another one if necessary. */
  admit(): boolean {
    const undecided = this.#undecided - this.#arrivals.size;
    if (undecided > this.#surplusMax && !this.#fitsUndecided(undecided)) this.#closeUndecided(0);

    const identified = this.requests.accounts.size;
    const unidentified = this.anonymous.accounts.size + this.#undecided;
    if (identified + unidentified < this.#connectionsMax) return true;

    // A flood of new connections may displace idle ones, but only until it has half of the limit.
    const mayCloseIdle = unidentified < Math.max(burstConnections, this.#connectionsMax / 2);

    // The first of these that closes a connection suffices. Those within their grace period come last.
    return (
      this.#closeAnonymous(idleGraceMs) ||
      (mayCloseIdle && this.#closeIdle(idleGraceMs)) ||
      this.#closeAnonymous(0) ||
      this.#closeIdle(0)
    );
  }

  /**
   * Connections that have sent nothing take little memory, but each may start a TLS handshake at any time.
   */
  #fitsUndecided(count: number): boolean {
    return this.makeFit(count * undecidedBytes);
  }

  /** Records more waiting TLS hellos and their memory, or fewer if the numbers are negative. */
  keepHellos(count: number, bytes: number): void {
    this.#waitingHellos += count;
    this.memory.keptBytes += bytes;
  }

  /**
   * Whether the waiting hellos take at most half of what `admit` leaves to undecided connections. It closes
   * the oldest of those, so without the other half, a flood would have each handshake closed as it starts.
   */
  fitsHellos(): boolean {
    const undecided = 2 * this.#waitingHellos;
    const established = this.requests.accounts.size + this.anonymous.accounts.size;
    if (established + undecided > this.#connectionsMax) return false;

    return this.memory.fits(undecided * undecidedBytes, this.memory.reserveBytes);
  }

  admitIdentified(): boolean {
    if (this.requests.accounts.size < this.#connectionsMax * identifiedShare) return true;
    return this.#closeIdle(0);
  }

  /** Closes the oldest connection without an identity. Returns false if none is at least `minAgeMs` old. */
  #closeAnonymous(minAgeMs: number, reason = "too many connections (see the open file limit)"): boolean {
    const oldest = this.anonymous.accounts.values().next().value as Account | undefined;
    const ageMs = oldest === undefined ? 0 : this.clock.monotonicMs() - oldest.openedMs;

    // A connection whose protocol is unknown has no account, and may be older.
    const hasClosedOlder = this.#closeUndecided(Math.max(ageMs, minAgeMs));
    if (hasClosedOlder) return true;

    if (oldest === undefined || ageMs < minAgeMs) return false;
    oldest.evict(reason);
    return true;
  }

  #closeUndecided(minAgeMs: number): boolean {
    return this.#closeOne((server) => server.closeOldestUndecided(minAgeMs));
  }

  #closeIdle(minAgeMs: number): boolean {
    return this.#closeOne((server) => server.closeOldestIdle(minAgeMs));
  }

  #closeOne(close: (server: AdmittingServer) => boolean): boolean {
    const isClosed = this.#servers.some(close);
    if (isClosed) this.rejections.connection++;
    return isClosed;
  }
}
