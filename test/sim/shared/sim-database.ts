/**
 * The store of a simulated shared log: a model of a PostgreSQL primary with a synchronous standby, and of the
 * members' connections to it.
 */
import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { LogStore, LogSummary } from "../../../src/replication/shared-log/log-store.ts";
import {
  type AppendStep,
  MemoryDatabase,
  MemoryLogStore,
  type Statement,
  type StoreRule,
  type Tables,
  transient,
} from "../../framework/memory-log-store.ts";
import type { Events } from "../world/events.ts";
import type { SimMember } from "../world/sim-member.ts";

/** The rules that a test can remove from the store and its connections. */
export type DatabaseRule = StoreRule | "locking read" | "warning" | "terminate" | "restore detection";

export type Rollback = "promotion" | "restore" | "hidden";

/** What happens to one statement. A delay may be infinite. */
export interface StatementFault {
  /** The statement runs after this delay, even if its caller has timed out or died. */
  readonly requestMs?: number;
  readonly responseMs?: number;
  /** The connection breaks at once, although the statement still runs. */
  readonly isReset?: boolean;
  /** An append holds its locks for this long, unless it is terminated. */
  readonly stall?: { readonly at: AppendStep; readonly ms: number };
}

export interface LinkSettings {
  /** Maximum normal latency in each direction. */
  readonly maxMs: number;
  /** The fraction of statements that get a random fault. */
  readonly faulty: number;
}

export const healthyLinks: LinkSettings = { maxMs: 1, faulty: 0 };

export interface SimDatabaseOptions {
  readonly events: Events;
  readonly random: Prng;
  /** The time after which a statement fails. */
  readonly timeoutMs: number;
  /** Multiplies the reported size of snapshots. Below 1, the leader uploads them more often. */
  readonly snapshotScale: number;
  /** May name a `DatabaseRule`. */
  readonly omitted: string | undefined;
  /** Called with each state that has reached the standby. */
  readonly onDurable: (tables: Tables) => void;
}

/** A statement that is running, or whose commit waits for the standby. */
interface Backend {
  readonly startMs: number;
  /** Set during the wait for the standby. Sends the result. */
  respond?: () => void;
  /** Rolls the statement back unless it has committed locally, and breaks its connection. */
  abort(): void;
}

class Primary extends MemoryDatabase {
  readonly backends = new Set<Backend>();
  isStandbyAway = false;
  isAlive = true;
}

interface Connection {
  readonly member: SimMember;
  primary: Primary | undefined;
  hasFailed: boolean;
}

/** Interval at which a blocked append checks its key. */
const blockedPollMs = 20;

export class SimDatabase {
  readonly #options: SimDatabaseOptions;
  #primary: Primary;
  /** Every state that has reached the standby, oldest first. */
  readonly #versions: Tables[];
  #isDown = false;
  #rollbacks = 0;
  #resumesAtMs = 0;
  statementCount = 0;
  links = healthyLinks;
  /** The members whose statements and responses are lost. */
  readonly unreachable = new Set<SimMember>();
  readonly #traps = new Set<
    (member: SimMember, name: Statement<unknown>["name"]) => StatementFault | undefined
  >();

  constructor(options: SimDatabaseOptions) {
    this.#options = options;
    this.#primary = new Primary(() => options.events.nowMs);
    this.#versions = [this.#primary.tables];
  }

  /** The durable state. */
  get tables(): Tables {
    return this.#versions.at(-1)!;
  }

  /** Identifies the durable state, for `rollBack`. From version 1 on, the log exists. */
  get version(): number {
    return this.#versions.length - 1;
  }

  /** The number of connection slots that statements occupy. */
  get backendCount(): number {
    return this.#primary.backends.size;
  }

  /** Opens a connection for the member's current process. */
  connect(member: SimMember): LogStore {
    const connection: Connection = { member, primary: undefined, hasFailed: false };
    const clock = member.clock!;
    const { omitted, snapshotScale } = this.#options;
    class ScalingStore extends MemoryLogStore {
      override async inspect(): Promise<LogSummary | undefined> {
        const summary = await super.inspect();
        const snapshots = summary?.snapshots.map((one) => ({ ...one, bytes: one.bytes * snapshotScale }));
        return summary && { ...summary, snapshots: snapshots! };
      }
    }
    return new ScalingStore((statement) => this.#send(connection, clock, statement), omitted);
  }

  // Faults.

  /**
   * Calls `action` just before the member sends its next statement of this name, and applies the fault that
   * it returns.
   */
  beforeNext(member: SimMember, name: Statement<unknown>["name"], action: () => StatementFault): void {
    const trap = (from: SimMember, sent: string) =>
      from === member && sent === name && this.#traps.delete(trap) ? action() : undefined;
    this.#traps.add(trap);
  }

  /** A stop breaks all connections. Commits that waited for the standby stay visible. */
  setDown(isDown: boolean): void {
    this.#isDown = isDown;
    if (isDown) for (const backend of this.#primary.backends) backend.abort();
  }

  /** New statements wait, and then run even if their callers have timed out. */
  pause(ms: number): void {
    this.#resumesAtMs = this.#options.events.nowMs + ms;
  }

  /** Changes the stored data behind the members' backs. */
  corrupt(change: (tables: Tables) => Partial<Tables>): void {
    this.#primary.update(change(this.tables));
    this.#versions.push(this.#primary.tables);
  }

  setStandbyAway(isAway: boolean): void {
    const primary = this.#primary;
    primary.isStandbyAway = isAway;
    this.#replicate(primary);
  }

  /** Cancels all waits for the standby. Their statements return their results, with a warning. */
  cancelWaits(): void {
    for (const { respond, abort } of this.#primary.backends) {
      if (respond !== undefined) (this.#has("warning") ? abort : respond)();
    }
  }

  /**
   * Promotes the synchronous standby. With `oldResponds`, the old primary keeps its connections, without a
   * standby.
   */
  failOver(oldResponds = false): void {
    const old = this.#primary;
    old.isStandbyAway = true;
    old.isAlive = oldResponds;
    if (!oldResponds) for (const backend of old.backends) backend.abort();
    this.#primary = new Primary(old.nowMs);
    const { clusterId, move = "promotion" } = this.tables;
    // The durable state shows the move too, so that a further failover keeps it.
    if (clusterId !== undefined) this.#versions[this.version] = { ...this.tables, move };
    this.#primary.tables = this.tables;
  }

  /**
   * Returns to `version`: on a lagging replica, by a restore, or by a restore that the store does not reveal.
   * No response that was in transit arrives.
   */
  rollBack(version: number, how: Rollback): void {
    this.#versions.length = version + 1;
    this.#rollbacks++;
    this.failOver();
    if (how === "promotion") return;
    const move = how === "restore" && this.#has("restore detection") ? how : undefined;
    this.#primary.update({ move });
    this.#versions[version] = this.#primary.tables;
  }

  /** A connection of the operator's, without delays or faults. */
  async operate(action: (store: LogStore) => Promise<void>): Promise<void> {
    await action(this.#primary.connect());
    this.#replicate(this.#primary);
  }

  // A statement's path.

  #send<T>(
    connection: Connection,
    clock: NonNullable<SimMember["clock"]>,
    statement: Statement<T>,
  ): Promise<T> {
    const { events, timeoutMs } = this.#options;
    const { member } = connection;
    const trapped = [...this.#traps].map((trap) => trap(member, statement.name)).find(Boolean);
    const { requestMs = 0, responseMs = 0, isReset, stall } = trapped ?? this.#randomFault();
    // A connection that was lost while it was idle is replaced without an error.
    const primary = connection.primary?.isAlive ? connection.primary : this.#primary;
    const terminates = connection.hasFailed && this.#has("terminate");
    const rollbacks = this.#rollbacks;
    connection.primary = primary;
    connection.hasFailed = false;
    return new Promise((resolve, reject) => {
      let isSettled = false;
      const fail = (problem: string) => {
        if (isSettled) return;
        isSettled = true;
        connection.primary = undefined;
        connection.hasFailed = true;
        reject(transient(problem));
      };
      const timer = clock.after(timeoutMs, () => fail(`no response within ${timeoutMs} ms`));
      const carry = (delayMs: number, arrive: () => void) => {
        if (delayMs === Number.POSITIVE_INFINITY || this.unreachable.has(member)) return;
        events.after(delayMs + 0.1 + this.#options.random.float() * this.links.maxMs, arrive);
      };
      const reset = () => carry(0, () => clock.run(() => fail("the connection was lost")));
      const deliver = (result: T) => {
        if (rollbacks !== this.#rollbacks) return fail("the connection was lost");
        isSettled = true;
        timer.cancel();
        resolve(result);
      };
      const respond = (result: T) => isReset || carry(responseMs, () => clock.run(() => deliver(result)));
      if (isReset) reset();
      this.statementCount++;
      carry(Math.max(requestMs, this.#resumesAtMs - events.nowMs), () => {
        if (this.#isDown || !primary.isAlive) return reset();
        if (terminates) this.#terminateStuck(primary);
        this.#execute(primary, statement, { respond, reset, stall });
      });
    });
  }

  #randomFault(): StatementFault {
    const { random, timeoutMs } = this.#options;
    if (!random.chance(this.links.faulty)) return {};
    const ms = random.chance(0.15) ? Number.POSITIVE_INFINITY : random.float() ** 2 * 2 * timeoutMs;
    return random.pick<StatementFault>([
      { requestMs: ms },
      { responseMs: ms },
      { isReset: true },
      { isReset: true, requestMs: ms },
      { stall: { at: "locked", ms } },
      { stall: { at: "inserted", ms } },
    ]);
  }

  #execute<T>(
    primary: Primary,
    { name, start }: Statement<T>,
    { respond, reset, stall }: { respond(result: T): void; reset(): void; stall: StatementFault["stall"] },
  ): void {
    const { events } = this.#options;
    const steps = start(primary);
    const abort = () => {
      steps.return?.();
      primary.backends.delete(backend);
      reset();
    };
    const backend: Backend = { startMs: events.nowMs, abort };
    primary.backends.add(backend);
    const commit = (result: T) => {
      backend.respond = () => {
        primary.backends.delete(backend);
        respond(result);
      };
      const isPlainRead = name === "get part" || (name === "read" && !this.#has("locking read"));
      if (isPlainRead) backend.respond();
      else this.#replicate(primary);
    };
    const advance = (): void => {
      if (!primary.backends.has(backend)) return;
      const step = steps.next();
      if (step.done) commit(step.value);
      else if (step.value === "blocked") events.after(blockedPollMs, advance);
      else if (step.value !== stall?.at) advance();
      else if (stall.ms !== Number.POSITIVE_INFINITY) events.after(stall.ms, advance);
    };
    advance();
  }

  /**
   * Unless the standby is away, makes the primary's state durable and completes the commits that wait for
   * that.
   */
  #replicate(primary: Primary): void {
    if (primary.isStandbyAway) return;
    if (primary.tables !== this.tables) {
      this.#versions.push(primary.tables);
      this.#options.onDurable(primary.tables);
    }
    for (const { respond } of primary.backends) respond?.();
  }

  #terminateStuck({ backends }: Primary): void {
    const { events, timeoutMs } = this.#options;
    for (const { startMs, abort } of backends) if (events.nowMs - startMs > timeoutMs / 2) abort();
  }

  #has(rule: DatabaseRule): boolean {
    return this.#options.omitted !== rule;
  }
}
