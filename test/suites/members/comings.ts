/**
 * A nemesis that wipes, corrupts, adds, removes and readdresses members (`--initial-cluster-state auto`)
 * while clients use the cluster.
 */
import { rmSync } from "node:fs";
import { hashKv, status } from "../../support/cluster/calls.ts";
import type { ClusterMember } from "../../support/cluster/process-cluster.ts";
import { mustExec } from "../../support/exec.ts";
import { freePort } from "../../support/ports.ts";
import { eventually } from "../../support/report.ts";
import type { Nemesis, NemesisContext, QuorumTime } from "../faults/faults.ts";
import { damage } from "./damage.ts";

/** Time between two steps, during which clients write. */
const pauseMs = 500;
/** Time allowed for recovery on a heavily loaded host. */
const backMs = 120_000;

export const steps = ["lost", "damaged", "joins", "moves"] as const;
export type Step = (typeof steps)[number];

export class Comings implements Nemesis {
  readonly counts = new Map<string, number>();
  readonly quorumTimes: QuorumTime[] = [];
  readonly #stage: NemesisContext;
  readonly #steps: readonly Step[];
  readonly #rounds: number;
  #isStopped = false;

  constructor(stage: NemesisContext, kinds: readonly Step[], rounds: number) {
    this.#stage = stage;
    this.#steps = kinds;
    this.#rounds = rounds;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async run(): Promise<void> {
    const { random } = this.#stage;
    for (let round = 0; round < this.#rounds && !this.#isStopped; round++) {
      const step = this.#steps[round % this.#steps.length]!;
      await pause(pauseMs);
      // When all addresses change, the whole cluster is briefly down, so no quorum is expected.
      const quorum = { fromMs: performance.now(), toMs: Number.POSITIVE_INFINITY };
      if (step !== "moves") this.quorumTimes.push(quorum);
      await this.#take(step, random.pick(this.#stage.cluster.members));
      quorum.toMs = performance.now();
      this.#count(step);
    }
  }

  #take(step: Step, member: ClusterMember): Promise<void> {
    switch (step) {
      case "lost":
        return this.#loseDir(member);
      case "damaged":
        return this.#damage(member);
      case "joins":
        return this.#joinAndLeave();
      case "moves":
        return this.#move();
    }
  }

  async #loseDir(member: ClusterMember): Promise<void> {
    const { cluster, log } = this.#stage;
    log(`${member.name} loses its data`);
    await member.kill();
    rmSync(member.dataDir, { recursive: true });
    await cluster.startMember(member);
    await this.#allVote();
  }

  /**
   * Corrupts a file of a running member, then restarts the member, because it reads its WAL only at startup.
   */
  async #damage(member: ClusterMember): Promise<void> {
    const { cluster, log, random } = this.#stage;
    log(`${member.name}: ${damage(member.dataDir, random)}`);
    await pause(random.below(1_000));
    await member.kill();
    await cluster.startMember(member);
    await this.#allVote();
    // Reads all data, so that latent corruption is detected now and not after a second member has been
    // corrupted.
    await hashKv(member.url, 0).catch(() => {});
    await this.#allVote();
    if (/requests a copy from its peers/.test(member.server!.log())) this.#count("copies");
  }

  async #joinAndLeave(): Promise<void> {
    const { cluster, log } = this.#stage;
    const member = await cluster.newMember();
    cluster.members.push(member);
    log(`${member.name} joins`);
    await cluster.startMember(member);
    await this.#allVote();
    log(`${member.name} leaves`);
    const leave = ["ctl", "--endpoints", member.url, "member", "leave"];
    await eventually(
      `${member.name} has left`,
      () =>
        mustExec(member.program, leave).then(
          () => true,
          () => false,
        ),
      { timeoutMs: backMs, intervalMs: 500 },
    );
    await member.server!.exited;
    cluster.members.splice(cluster.members.indexOf(member), 1);
  }

  /**
   * Changes all members' addresses at once. Only the peer ports change, because the clients keep their
   * endpoints.
   */
  async #move(): Promise<void> {
    const { cluster, log } = this.#stage;
    log("all members change their peer addresses");
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const member of cluster.members) {
      const peerPort = await freePort();
      member.address = { ...member.address, peerPort, advertisedPort: peerPort };
    }
    await Promise.all(cluster.members.map((member) => cluster.startMember(member)));
    await this.#allVote();
  }

  async #allVote(): Promise<void> {
    const { cluster } = this.#stage;
    await cluster.ready(backMs);
    for (const { name, url } of cluster.members) {
      const votes = () =>
        status(url).then(
          ({ isLearner }) => !isLearner,
          () => false,
        );
      await eventually(`${name} votes`, votes, { timeoutMs: backMs, intervalMs: 50 });
    }
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
