/**
 * One seed of `--only thresholds`. A single etcd is the reference for three members, which also suffer a
 * fault during each large deletion. Their IDs and terms differ, so responses are compared without those.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { DescMethod } from "@bufbuild/protobuf";
import { KV, Lease } from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { despiteErrors, eventually } from "../../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { exec, mustExec } from "../../../framework/exec.ts";
import { Random } from "../../../framework/random.ts";
import { cleanEnvironment, ServerProcess } from "../../../framework/server-process.ts";
import { type RequestOf, TestClient } from "../../../framework/test-client.ts";
import type { ComparedServersOptions } from "../compared-servers.ts";
import { bytes, textOf } from "../requests.ts";
import { type Op, RoundData } from "./data.ts";
import { ResumedWatch, type WatchInit } from "./resumed-watch.ts";

const faults = ["none", "kill a follower", "kill all", "install a snapshot", "save a snapshot"] as const;
type Fault = (typeof faults)[number];

const snapshotCount = 40;
const electionTimeoutMs = 3000;
const settings = {
  // With this limit, a revision of a few MiB is streamed from the history.
  "memory-limit": "96MiB",
  "snapshot-count": snapshotCount,
  "snapshot-catchup-entries": snapshotCount / 4,
  "backup-delay": "1s",
  // A leader change would leave the outcome of a write unknown.
  "election-timeout": electionTimeoutMs,
};
const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** Runs one round for each fault. `count` receives the name of everything that was compared. */
export async function runThresholds(
  seed: number,
  options: ComparedServersOptions,
  count: (what: string) => void,
) {
  const { dir, etclite: binary } = options;
  const env = cleanEnvironment();
  const etcd = await ServerProcess.ready({
    binary: options.etcd,
    dir: join(dir, "etcd"),
    env,
    flags: ["--unsafe-no-fsync"],
  });
  const cluster = await Cluster.create({
    size: 3,
    binary,
    dir,
    settings: { ...settings, "backup-to": join(dir, "backups") },
  });
  const run = new ThresholdRun(new Random(seed), new TestClient(etcd.url), cluster, options, count);
  try {
    await cluster.startAll();
    await run.run();
  } catch (error) {
    throw new Error(`seed ${seed}, ${run.stage}: ${(error as Error).message}`);
  } finally {
    run.closeWatches();
    await cluster.close();
    await etcd.kill();
  }
}

class ThresholdRun {
  /** For error messages. */
  stage = "start";
  readonly #random: Random;
  readonly #etcd: TestClient;
  readonly #cluster: Cluster;
  readonly #options: ComparedServersOptions;
  readonly #count: (what: string) => void;
  #watches: (readonly [etcd: ResumedWatch, etclite: ResumedWatch])[] = [];
  #leader!: ClusterMember;
  #compacted = 1;

  constructor(
    random: Random,
    etcd: TestClient,
    cluster: Cluster,
    options: ComparedServersOptions,
    count: (what: string) => void,
  ) {
    this.#random = random;
    this.#etcd = etcd;
    this.#cluster = cluster;
    this.#options = options;
    this.#count = count;
  }

  async run(): Promise<void> {
    const first = this.#random.below(faults.length);
    for (let round = 0; round < faults.length; round++) {
      const fault = faults[(first + round) % faults.length]!;
      this.stage = `round ${round} (${fault})`;
      // Later rounds meet the stems and tombstones that earlier ones have left.
      const data = new RoundData(this.#random, this.#random.pick(["p/", "q/"]));
      await this.#round(data, BigInt(round + 1), fault);
      this.#count(`rounds with the fault: ${fault}`);
    }

    this.stage = "restore of the continuous backup";
    await this.#checkContinuousBackup();
  }

  closeWatches(): void {
    for (const watch of this.#watches.splice(0).flat()) watch.close();
  }

  async #round(data: RoundData, lease: bigint, fault: Fault): Promise<void> {
    const random = this.#random;
    this.#leader = await this.#cluster.waitForLeader();
    const follower = random.pick(this.#cluster.members.filter((member) => member !== this.#leader));
    await this.#compare(Lease.method.leaseGrant, { ID: lease, TTL: 9000n });
    for (const success of [...data.puts(1, lease), ...data.puts(0.05, lease)]) await this.#txn(success);

    const before = await this.#revision();
    for (const member of [follower, follower, this.#leader]) this.#watch(data, member, before + 1);
    await this.#deleteDuring(fault, follower, data, lease);
    for (const success of data.puts(0.05, 0n)) await this.#txn(success);

    this.#watch(data, follower, Math.max(before - 1, this.#compacted + 1));
    await this.#txn([data.put(data.sentinel)]);
    await this.#compare(KV.method.deleteRange, { key: bytes(data.sentinel) });
    await this.#compareWatches();
    await this.#compareReads(data);

    if (random.chance(0.4)) return;
    this.#compacted = random.pick([before, before + 1, await this.#revision()]);
    await this.#compare(KV.method.compact, { revision: BigInt(this.#compacted), physical: true });
    await this.#compareReads(data);
  }

  async #deleteDuring(fault: Fault, follower: ClusterMember, data: RoundData, lease: bigint): Promise<void> {
    const random = this.#random;
    const delayMs = random.pick([0, 5, 20, 60, 200]);
    if (fault === "kill all") return this.#deleteAndKillAll(data.deletion(), delayMs);
    if (fault === "install a snapshot") await this.#leaveBehind(follower);

    const snapshotFile = join(this.#options.dir, "snapshot.db");
    const inject = async () => {
      await delay(delayMs);
      if (fault === "kill a follower") await follower.kill();
      if (fault === "save a snapshot") {
        await mustExec(this.#options.etclite, [
          "ctl",
          `--endpoints=${follower.url}`,
          "snapshot",
          "save",
          snapshotFile,
        ]);
      }
      if (!follower.isUp) await this.#restart([follower]);
    };
    const remove = async () => {
      if (random.chance(0.25)) await this.#compare(Lease.method.leaseRevoke, { ID: lease });
      await this.#txn(data.deletion());
    };
    const installsBefore = snapshotInstalls(follower);
    await Promise.all([inject(), remove()]);

    if (fault === "save a snapshot") await this.#checkSnapshot(snapshotFile);
    if (fault === "install a snapshot") {
      await eventually("the follower installs a snapshot", () => snapshotInstalls(follower) > installsBefore);
    }
  }

  /** Kills a follower, and writes until the leader no longer has the entries that it needs. */
  async #leaveBehind(follower: ClusterMember): Promise<void> {
    await follower.kill();

    // The leader retains a follower's entries until it has missed two quorum checks, which nothing reports.
    await delay(2.5 * electionTimeoutMs);
    for (let index = 0; index < 4 * snapshotCount; index++) {
      await this.#compare(KV.method.put, { key: bytes("filler"), value: bytes(`${index}`) });
    }
  }

  /** An acknowledged transaction must survive. Any other must have been applied completely or not at all. */
  async #deleteAndKillAll(success: Op[], delayMs: number): Promise<void> {
    const { members } = this.#cluster;
    const before = await this.#revision();
    const response = this.#leader.client.call(KV.method.txn, { success }).catch(() => undefined);
    await delay(delayMs);
    await Promise.all(members.map((member) => member.kill()));
    await this.#restart(members);
    this.#leader = await this.#cluster.waitForLeader();

    const isAcknowledged = (await response) !== undefined;
    const isApplied = (await revisionOf(this.#leader.client)) > before;
    assert.ok(isApplied || !isAcknowledged, "an acknowledged transaction was lost");
    if (isApplied) await this.#etcd.call(KV.method.txn, { success });
    else await this.#txn(success);
  }

  async #restart(members: readonly ClusterMember[]): Promise<void> {
    for (const member of members) await this.#cluster.startMember(member);
    await Promise.all(members.map((member) => member.ready()));
  }

  #watch(data: RoundData, member: ClusterMember, startRevision: number): void {
    const random = this.#random;
    const request: WatchInit = {
      key: bytes(random.chance(0.7) ? data.prefix : data.bound()),
      rangeEnd: bytes(data.end),
      startRevision: BigInt(startRevision),
      prevKv: random.chance(0.7),
      fragment: random.chance(0.5),
      // A watch must see the deletion of the sentinel.
      filters: random.chance(0.2) ? [0] : [],
    };
    this.#watches.push([new ResumedWatch(this.#etcd, request), new ResumedWatch(member.client, request)]);
  }

  async #compareWatches(): Promise<void> {
    const revision = BigInt(await this.#revision());
    for (const [etcd, etclite] of this.#watches) {
      assert.deepEqual(await etclite.upTo(revision), await etcd.upTo(revision));
      this.#count("watches");
    }
    this.#watches = [];
  }

  async #compareReads(data: RoundData): Promise<void> {
    const revision = await this.#revision();
    for (const { client } of this.#cluster.members) {
      await this.#compare(KV.method.range, { key: bytes(data.prefix), rangeEnd: bytes(data.end) }, client);
      for (let index = 0; index < 8; index++) {
        const past = Math.max(this.#compacted, revision - this.#random.below(12));
        await this.#compare(KV.method.range, { ...data.range(), revision: BigInt(past) }, client);
      }

      // At the revision of a compaction, the hash changes when that compaction ends.
      if (revision === this.#compacted) continue;
      assert.equal(await client.hashKv(revision), await this.#etcd.hashKv(revision));
      this.#count("hashes");
    }
  }

  async #checkSnapshot(file: string): Promise<void> {
    const dir = join(this.#options.dir, "from-snapshot");
    await mustExec(this.#options.etclite, [
      "utl",
      "snapshot",
      "restore",
      file,
      "--data-dir",
      join(dir, "data"),
    ]);
    await this.#checkRestored(dir, undefined);
  }

  async #checkContinuousBackup(): Promise<void> {
    const { dir: parent, etclite } = this.#options;
    const dir = join(parent, "from-backup");
    const revision = await this.#revision();
    const source = ["--from", join(parent, "backups"), "--to-revision", `${revision}`];
    const restore = () => exec(etclite, ["utl", "restore", ...source, "--data-dir", join(dir, "data")]);
    await eventually("the backup can be restored", async () => (await restore()).status === 0, despiteErrors);
    await this.#checkRestored(dir, revision);
  }

  /** Compares restored keys with etcd's at `revision`, by default the restored one. */
  async #checkRestored(dir: string, revision: number | undefined): Promise<void> {
    const server = await ServerProcess.ready({ binary: this.#options.etclite, dir, env: cleanEnvironment() });
    try {
      const { kvs, header } = await new TestClient(server.url).call(KV.method.range, everything);
      const request = { ...everything, revision: BigInt(revision ?? header!.revision) };
      assert.equal(summaryOf(kvs), summaryOf((await this.#etcd.call(KV.method.range, request)).kvs));
      this.#count("restores");
    } finally {
      await server.kill();
    }
  }

  #txn(success: Op[]): Promise<void> {
    return this.#compare(KV.method.txn, { success });
  }

  async #compare<Method extends DescMethod>(
    method: Method,
    request: RequestOf<Method>,
    client = this.#leader.client,
  ): Promise<void> {
    const responses = await Promise.all([client, this.#etcd].map((each) => each.call(method, request)));
    const [actual, expected] = responses.map(summaryOf);
    if (actual !== expected) {
      throw new Error(
        `${method.name} ${textOf(request).slice(0, 2000)}\netcd:    ${expected}\netclite: ${actual}`,
      );
    }
    this.#count(method.name);
  }

  #revision(): Promise<number> {
    return revisionOf(this.#etcd);
  }
}

async function revisionOf(client: TestClient): Promise<number> {
  const { header } = await client.call(KV.method.range, { key: bytes("none") });
  return Number(header!.revision);
}

function snapshotInstalls(member: ClusterMember): number {
  return member.log().split("applying snapshot").length - 1;
}

/** A digest of a response without IDs and terms, followed by its start. */
function summaryOf(response: unknown): string {
  const text = textOf(response).replace(/"(clusterId|memberId|raftTerm)":"\d+",?/g, "");
  return `${createHash("sha256").update(text).digest("hex")} ${text.slice(0, 1000)}`;
}
