/**
 * One run: clients use a cluster under faults, then the faults stop and all lists are read from every member.
 */

import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { PeerNetwork } from "../../framework/cluster/peer-network.ts";
import { Random } from "../../framework/random.ts";
import { Faults } from "../faults/faults.ts";
import { TransactionClient } from "./client.ts";
import type { History, MicroOp } from "./history.ts";
import { ListKeys } from "./list-keys.ts";

export interface TransactionRunOptions {
  readonly binary: string;
  /** Path of the etcd binary, if one of the three members should run etcd. */
  readonly etcd: string | undefined;
  readonly members: number;
  readonly dir: string;
  readonly minutes: number;
  readonly seed: number;
  /** Whether each member gets a small disk that faults can fill. */
  readonly disksFill: boolean;
  /** Records the clients' operations. */
  readonly history: History;
  readonly log: (line: string) => void;
}

export interface TransactionRunResult {
  readonly keys: number;
  readonly faults: ReadonlyMap<string, number>;
}

const clients = 10;
/** Small, so that a member that was down needs a snapshot. */
const snapshotCount = 2_000;
const compactEveryMs = 10_000;
const keptRevisions = 1_000;
const diskBytes = 192 * 1024 * 1024;
const recoveryTimeoutMs = 90_000;
/** etcd allows 128 operations per transaction. */
const keysInOneRead = 100;

export async function transactionRun(options: TransactionRunOptions): Promise<TransactionRunResult> {
  const { binary, etcd, dir, members, disksFill } = options;
  const network = new PeerNetwork();
  const random = new Random(options.seed);
  const cluster = await Cluster.start({
    binary,
    dir,
    size: members,
    network,
    settings: { "snapshot-count": snapshotCount, "snapshot-catchup-entries": snapshotCount / 4 },
    binaryOverrides: new Map(etcd === undefined ? [] : [[`n${random.between(1, members)}`, etcd]]),
    diskBytes: disksFill ? diskBytes : undefined,
  });
  try {
    return await withClients(cluster, network, random, options);
  } finally {
    await cluster.close();
  }
}

async function withClients(
  cluster: Cluster,
  network: PeerNetwork,
  random: Random,
  { minutes, members, disksFill, history, log }: TransactionRunOptions,
): Promise<TransactionRunResult> {
  const keys = new ListKeys();
  const clientAt = (urls: () => readonly string[]) =>
    new TransactionClient({ urls, random: random.fork(), history, keys });
  const all = Array.from({ length: clients }, () => clientAt(() => cluster.urls));
  const running = Promise.all(all.map((client) => client.run()));
  const compacting = setInterval(() => void compactSome(random.pick(cluster.members), log), compactEveryMs);
  const required = [/^kill/, /^pause/];
  if (members > 1) required.push(/^(?:isolate|cut pair|one way)/);
  if (disksFill) required.push(/^full disk/);
  const faults = new Faults({ cluster, network, random: random.fork(), log }, minutes, required);
  try {
    await Promise.race([faults.run(), running]); // clients stop early only on an error
    log("faults stopped");
    await cluster.ready(recoveryTimeoutMs);
  } finally {
    faults.stop();
    clearInterval(compacting);
    for (const client of all) client.stop();
  }
  await running;
  for (const { name, url } of cluster.members) {
    const reader = clientAt(() => [url]);
    for (let first = 0; first < keys.count; first += keysInOneRead) {
      const some = Array.from({ length: Math.min(keysInOneRead, keys.count - first) }, (_, i) => first + i);
      const reads = some.map((key): MicroOp => ["r", key, null]);
      await eventually(`${name} reads all lists`, async () => (await reader.transact(reads)) === "ok");
    }
    reader.close();
  }
  await assertSameHashes(cluster);
  return { keys: keys.count, faults: faults.counts };
}

async function compactSome({ url, client }: ClusterMember, log: (line: string) => void): Promise<void> {
  try {
    const revision = (await client.status(1_000)).revision - keptRevisions;
    if (revision > 0) await client.compact(revision, 10_000);
  } catch (error) {
    log(`compaction through ${url} failed: ${error}`);
  }
}

async function assertSameHashes(cluster: Cluster): Promise<void> {
  const revisions = await Promise.all(
    cluster.members.map(async ({ client }) => (await client.status()).revision),
  );
  const revision = Math.max(...revisions);
  for (const { name, client } of cluster.members) {
    const hasCaughtUp = async () => (await client.status()).revision >= revision;
    await eventually(`${name} reaches revision ${revision}`, hasCaughtUp, { timeoutMs: recoveryTimeoutMs });
  }
  const hashes = await Promise.all(cluster.members.map(({ client }) => client.hashKv(revision)));
  if (new Set(hashes).size > 1)
    throw new Error(`HashKV differs at revision ${revision}: ${hashes.join(", ")}`);
}
