/** The faults of a shared log's database, and of the links to it. None of them may lose a commit. */
import type { SharedDatabase } from "../../framework/cluster/shared-database.ts";
import type { Random } from "../../framework/random.ts";

/** A fault that has started. */
export interface StartedFault {
  readonly kind: string;
  heal(): Promise<void> | void;
}

/** Injects at most one fault into the servers, and one into each member's links. */
export class DatabaseFaults {
  readonly #database: SharedDatabase;
  readonly #random: Random;
  readonly #cutMembers = new Set<string>();
  #hasServerFault = false;

  constructor(database: SharedDatabase, random: Random) {
    this.#database = database;
    this.#random = random;
  }

  /** Whether no fault stands between the member `name` and a working database. */
  isAvailableTo(name: string): boolean {
    return !this.#hasServerFault && !this.#cutMembers.has(name);
  }

  /**
   * Starts a fault of the servers, or of the links of the member `name`. Returns undefined if the chosen one
   * has a fault.
   */
  async inject(name: string): Promise<StartedFault | undefined> {
    if (this.#random.chance(0.45)) return this.#cutMembers.has(name) ? undefined : this.#cut(name);
    if (this.#hasServerFault) return undefined;
    this.#hasServerFault = true;
    const { kind, heal } = await this.#serverFault();
    return {
      kind,
      heal: async () => {
        await heal();
        this.#hasServerFault = false;
      },
    };
  }

  #cut(name: string): StartedFault {
    const links = this.#database.linksOf(name);
    const fault = this.#random.pick(["hold", "hold", "holdCommit", "loseResponse"] as const);
    for (const link of links) {
      if (fault === "hold") link.cut();
      else link.inject(fault);
    }
    this.#cutMembers.add(name);
    const heal = () => {
      // The held statements arrive now. They may then wait for a server that has a fault of its own.
      for (const link of links) void link.heal();
      this.#cutMembers.delete(name);
    };
    return { kind: `database link (${fault})`, heal };
  }

  async #serverFault(): Promise<StartedFault> {
    const database = this.#database;
    const { primary, standby } = database;
    const rebuild = () => database.rebuildStandby();
    const roll = this.#random.below(100);
    if (roll < 25) {
      await database.failOver();
      return { kind: "failover (primary killed)", heal: rebuild };
    }
    if (roll < 40) {
      primary.pause();
      await database.promote();
      return { kind: "failover (primary paused)", heal: rebuild };
    }
    if (roll < 55) {
      await database.promote();
      return { kind: "failover (primary still responds)", heal: rebuild };
    }
    if (roll < 67) {
      // In the meantime, the primary has records that the standby never receives.
      await standby.kill();
      const heal = () => database.failOverToLagging().then(rebuild);
      return { kind: "failover (standby was down)", heal };
    }
    const [role, server] = roll < 85 ? ["primary", primary] : ["standby", standby];
    if (this.#random.chance(0.4)) {
      server.pause();
      return { kind: `pause ${role}`, heal: () => server.resume() };
    }
    await server.kill();
    return { kind: `kill ${role}`, heal: () => server.restart() };
  }
}
