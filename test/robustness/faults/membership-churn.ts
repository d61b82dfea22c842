import { rmSync } from "node:fs";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { corruptFile } from "../../framework/corrupt-randomly.ts";
import { mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import type { Nemesis, NemesisContext, QuorumTime } from "./faults.ts";

/** Time between two steps, during which clients write. */
const pauseMs = 500;
/** Time allowed for recovery on a heavily loaded host. */
const recoveryTimeoutMs = 120_000;

export const steps = ["lost", "damaged", "joins", "moves"] as const;
export type Step = (typeof steps)[number];

export class MembershipChurn implements Nemesis {
  readonly counts = new Map<string, number>();
  readonly quorumTimes: QuorumTime[] = [];
  readonly #context: NemesisContext;
  readonly #steps: readonly Step[];
  readonly #rounds: number;
  #isStopped = false;

  constructor(context: NemesisContext, kinds: readonly Step[], rounds: number) {
    this.#context = context;
    this.#steps = kinds;
    this.#rounds = rounds;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async run(): Promise<void> {
    const { random } = this.#context;
    for (let round = 0; round < this.#rounds && !this.#isStopped; round++) {
      const step = this.#steps[round % this.#steps.length]!;
      await pause(pauseMs);
      // When all addresses change, the whole cluster is briefly down, so no quorum is expected.
      const quorum = { fromMs: performance.now(), toMs: Number.POSITIVE_INFINITY };
      if (step !== "moves") this.quorumTimes.push(quorum);
      await this.#runStep(step, random.pick(this.#context.cluster.members));
      quorum.toMs = performance.now();
      this.#count(step);
    }
  }

  #runStep(step: Step, member: ClusterMember): Promise<void> {
    switch (step) {
      case "lost":
        return this.#loseDir(member);
      case "damaged":
        return this.#corrupt(member);
      case "joins":
        return this.#joinAndLeave();
      case "moves":
        return this.#move();
    }
  }

  async #loseDir(member: ClusterMember): Promise<void> {
    const { cluster, log } = this.#context;
    log(`${member.name} loses its data`);
    await member.kill();
    rmSync(member.dataDir, { recursive: true });
    await cluster.startMember(member);
    await this.#waitForVoters();
  }

  /**
   * Corrupts a file of a running member, then restarts the member, because it reads its WAL only at startup.
   */
  async #corrupt(member: ClusterMember): Promise<void> {
    const { cluster, log, random } = this.#context;
    log(`${member.name}: ${corruptFile(member.dataDir, random)}`);
    await pause(random.below(1_000));
    await member.kill();
    await cluster.startMember(member);
    await this.#waitForVoters();
    // Reads all data, so that latent corruption is detected now and not after a second member has been
    // corrupted.
    await member.client.hashKv(0).catch(() => {});
    const isIntact = () =>
      fetch(`${member.url}/readyz/data_corruption`).then(
        ({ ok }) => ok,
        () => false,
      );
    await eventually(`${member.name} reports no corruption`, isIntact, { timeoutMs: recoveryTimeoutMs });
    await this.#waitForVoters();
    if (/requests a copy from its peers/.test(member.server!.log())) this.#count("copies");
  }

  async #joinAndLeave(): Promise<void> {
    const { cluster, log } = this.#context;
    const member = await cluster.newMember();
    cluster.members.push(member);
    log(`${member.name} joins`);
    await cluster.startMember(member);
    await this.#waitForVoters();
    log(`${member.name} leaves`);
    const leave = ["ctl", "--endpoints", member.url, "member", "leave"];
    await eventually(
      `${member.name} has left`,
      () =>
        mustExec(member.binary!, leave).then(
          () => true,
          () => false,
        ),
      { timeoutMs: recoveryTimeoutMs, intervalMs: 500 },
    );
    await member.server!.exited;
    cluster.members.splice(cluster.members.indexOf(member), 1);
  }

  /**
   * Changes all members' addresses at once. Only the peer ports change, because the clients keep their
   * endpoints.
   */
  async #move(): Promise<void> {
    const { cluster, log } = this.#context;
    log("all members change their peer addresses");
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const member of cluster.members) member.peerPort = await freePort();
    await Promise.all(cluster.members.map((member) => cluster.startMember(member)));
    await this.#waitForVoters();
  }

  async #waitForVoters(): Promise<void> {
    const { cluster } = this.#context;
    await cluster.ready(recoveryTimeoutMs);
    for (const { name, client } of cluster.members) {
      const isVoter = () =>
        client.status().then(
          ({ isLearner }) => !isLearner,
          () => false,
        );
      await eventually(`${name} votes`, isVoter, { timeoutMs: recoveryTimeoutMs, intervalMs: 50 });
    }
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
