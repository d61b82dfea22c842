/** Two members with a witness, under a constant load of writes. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember, Settings } from "../../framework/cluster/member.ts";
import { PeerNetwork } from "../../framework/cluster/peer-network.ts";
import { type ExecResult, exec, mustExec } from "../../framework/exec.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { type TestWitness, untilRedundant, witnessMetric } from "./test-witness.ts";

/** The members take turns, so this is also the resolution of the measured pauses. */
const writeIntervalMs = 50;

export class WitnessedCluster {
  readonly cluster: Cluster;
  readonly network: PeerNetwork;
  readonly witness: TestWitness;
  /** Suspends the writes. */
  isIdle = false;
  readonly #binary: string;
  #acknowledged: { key: string; sentMs: number; doneMs: number }[] = [];
  #timer: ReturnType<typeof setInterval> | undefined;

  private constructor(binary: string, cluster: Cluster, network: PeerNetwork, witness: TestWitness) {
    this.#binary = binary;
    this.cluster = cluster;
    this.network = network;
    this.witness = witness;
  }

  /** Resolves when both members are healthy, which may be before the witness is added. */
  static async start(
    binary: string,
    dir: string,
    witness: TestWitness,
    settings: Settings = {},
  ): Promise<WitnessedCluster> {
    const network = new PeerNetwork();
    const settingsFor = async (name: string) => ({
      "initial-cluster-state": "auto",
      ...(await witness.options.settingsFor(name)),
      ...settings,
    });
    const pair = new WitnessedCluster(
      binary,
      await Cluster.start({ binary, dir, network, ...witness.options, settingsFor }),
      network,
      witness,
    );
    let count = 0;
    pair.#timer = setInterval(() => {
      if (pair.isIdle) return;
      const [key, sentMs] = [`key${++count}`, performance.now()];
      pair.cluster.members[count % 2]!.client.put(key, key, { timeoutMs: 5_000 }).then(
        () => pair.#acknowledged.push({ key, sentMs, doneMs: performance.now() }),
        () => {},
      );
    }, writeIntervalMs);
    return pair;
  }

  untilRedundant(): Promise<void> {
    return untilRedundant(this.cluster.members.map(({ clientPort }) => clientPort));
  }

  untilSolo(member: ClusterMember): Promise<void> {
    return eventually(
      `${member.name} is solo`,
      async () => (await witnessMetric(member.clientPort, "solo")) === 1,
      { retryOnError: true, timeoutMs: 30_000 },
    );
  }

  /** Waits until either member could take over, and returns the leader and the follower. */
  async roles(): Promise<[leader: ClusterMember, follower: ClusterMember]> {
    await this.untilRedundant();
    const leader = await this.cluster.waitForLeader();
    return [leader, this.peerOf(leader)];
  }

  peerOf(member: ClusterMember): ClusterMember {
    return this.cluster.members.find((other) => other !== member)!;
  }

  /** Waits for the acknowledgement of five writes that are sent from now on. */
  async untilWritten(): Promise<void> {
    const nowMs = performance.now();
    const isWritten = () => this.#acknowledged.filter(({ sentMs }) => sentMs > nowMs).length >= 5;
    await eventually("writes are acknowledged", isWritten, { timeoutMs: 30_000 });
  }

  /**
   * Runs `action`, waits for writes, and returns the longest time in milliseconds without an acknowledged
   * write.
   */
  async pauseOf(action: () => unknown): Promise<number> {
    await this.untilWritten();
    const first = this.#acknowledged.length - 1;
    await action();
    await this.untilWritten();
    const times = this.#acknowledged.slice(first).map(({ doneMs }) => doneMs);
    return Math.round(Math.max(...times.slice(1).map((ms, at) => ms - times[at]!)));
  }

  /** Asserts that `member` completes neither a write nor a linearizable read in four election timeouts. */
  async assertUnavailable({ client }: ClusterMember): Promise<void> {
    const deadline = { timeoutMs: 4_000 };
    await Promise.all([
      assert.rejects(client.put("rejected", "", deadline)),
      assert.rejects(client.get("key1", deadline)),
    ]);
  }

  /** Asserts that linearizable reads from `members` return every acknowledged write. */
  async assertNothingLost(members = this.cluster.members): Promise<void> {
    const keys = this.#acknowledged.map(({ key }) => key);
    for (const { name, client } of members) {
      const { rows } = await eventually(`${name} responds`, () => client.readAll(0), { retryOnError: true });
      const present = new Set(rows.map(({ key }) => key));
      assert.deepEqual(
        keys.filter((key) => !present.has(key)),
        [],
        `${name} lacks acknowledged writes`,
      );
    }
  }

  /**
   * Excuses the loss of the writes that were acknowledged after `sinceMs` on the `performance.now()` clock.
   */
  forfeitWrites(sinceMs: number): void {
    this.#acknowledged = this.#acknowledged.filter(({ doneMs }) => doneMs <= sinceMs);
  }

  /** Runs `etclite ctl`. `output` has both streams. */
  async ctl(member: ClusterMember, ...args: string[]): Promise<ExecResult & { output: string }> {
    const result = await exec(this.#binary, ["ctl", `--endpoints=${member.url}`, ...args], {
      env: cleanEnvironment(),
    });
    return { ...result, output: result.stdout + result.stderr };
  }

  /**
   * Runs the binary with `args` from a member's log, which are quoted for a shell. @throws Error if it fails.
   */
  async runPrinted(args: string): Promise<void> {
    await mustExec("sh", ["-c", `"$0" ${args}`, this.#binary], { env: cleanEnvironment() });
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    await this.cluster.close();
  }
}
