/** Kills members, usually the one writing the backup, and makes the backup target unavailable. */
import { setTimeout as delay } from "node:timers/promises";
import type { ClusterMember, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import type { Random } from "../../support/random.ts";
import type { Place } from "./places.ts";

export class Trouble {
  readonly counts = { "leaders killed": 0, "followers killed": 0, "target outages": 0 };
  readonly #cluster: ProcessCluster;
  readonly #place: Place;
  readonly #random: Random;
  readonly #log: (line: string) => void;
  readonly #running: Promise<void>;
  /** Set while a restore is using the target, to prevent an outage. */
  #isWanted = false;
  #away: Promise<void> | undefined;
  #isOver = false;

  constructor(cluster: ProcessCluster, place: Place, random: Random, log: (line: string) => void) {
    this.#cluster = cluster;
    this.#place = place;
    this.#random = random;
    this.#log = log;
    this.#running = this.#run();
  }

  async #run(): Promise<void> {
    const random = this.#random;
    while (!this.#isOver) {
      await delay(random.between(500, 3_000));
      if (random.chance(0.3)) {
        if (!this.#isWanted) await this.#takeAway();
        continue;
      }
      const leader = await this.#cluster.leader();
      const member = leader !== undefined && random.chance(0.8) ? leader : random.pick(this.#cluster.members);
      this.counts[member === leader ? "leaders killed" : "followers killed"]++;
      await this.#restart(member);
    }
  }

  async #restart(member: ClusterMember): Promise<void> {
    this.#log(`${member.name} is killed`);
    await member.kill();
    await delay(this.#random.between(0, 2_000));
    await this.#cluster.startMember(member, "existing");
    await this.#cluster.ready();
    this.#log(`${member.name} is back`);
  }

  async #takeAway(): Promise<void> {
    this.counts["target outages"]++;
    const gone = async () => {
      this.#log("the target is unavailable");
      await this.#place.fail();
      await delay(this.#random.between(500, 6_000));
      await this.#place.mend();
      this.#log("the target is available again");
    };
    this.#away = gone();
    await this.#away;
    this.#away = undefined;
  }

  /** Runs `use` while the target is guaranteed to be available. */
  async withPlace<T>(use: () => Promise<T>): Promise<T> {
    this.#isWanted = true;
    try {
      await this.#away;
      return await use();
    } finally {
      this.#isWanted = false;
    }
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#running;
  }
}
