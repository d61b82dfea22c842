/** Kills members, usually the one writing the backup, and makes the backup target unavailable. */
import { setTimeout as delay } from "node:timers/promises";
import type { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import type { Random } from "../../framework/random.ts";
import type { FaultyTarget } from "./faulty-targets.ts";

export class Nemesis {
  readonly counts = { "leaders killed": 0, "followers killed": 0, "target outages": 0 };
  readonly #cluster: Cluster;
  readonly #target: FaultyTarget;
  readonly #random: Random;
  readonly #log: (line: string) => void;
  readonly #running: Promise<void>;
  /** Set while a restore is using the target, to prevent an outage. */
  #isInUse = false;
  #outage: Promise<void> | undefined;
  #isStopped = false;

  constructor(cluster: Cluster, target: FaultyTarget, random: Random, log: (line: string) => void) {
    this.#cluster = cluster;
    this.#target = target;
    this.#random = random;
    this.#log = log;
    this.#running = this.#run();
  }

  async #run(): Promise<void> {
    const random = this.#random;
    while (!this.#isStopped) {
      await delay(random.between(500, 3_000));
      if (random.chance(0.3)) {
        if (!this.#isInUse) await this.#injectOutage();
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

  async #injectOutage(): Promise<void> {
    this.counts["target outages"]++;
    const gone = async () => {
      this.#log("the target is unavailable");
      await this.#target.fail();
      await delay(this.#random.between(500, 6_000));
      await this.#target.recover();
      this.#log("the target is available again");
    };
    this.#outage = gone();
    await this.#outage;
    this.#outage = undefined;
  }

  /** Runs `use` while the target is guaranteed to be available. */
  async withTarget<T>(use: () => Promise<T>): Promise<T> {
    this.#isInUse = true;
    try {
      await this.#outage;
      return await use();
    } finally {
      this.#isInUse = false;
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }
}
