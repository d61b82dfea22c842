/**
 * Permanently loses two of three members. The survivor restarts with `--force-new-cluster`, keeps its data
 * and grows back to three.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { ViolationError } from "./revisions.ts";

const keys = 300;

export async function lostMajority(binary: string, dir: string): Promise<void> {
  const cluster = await Cluster.start({ binary, dir, size: 3 });
  try {
    for (let i = 0; i < keys; i++) await cluster.members[i % 3]!.client.put(`k${i}`, `${i}`);
    const survivor = cluster.members[2]!;
    // The WAL records an entry as committed only when the next entry is written. As in etcd,
    // `--force-new-cluster` discards entries that are not recorded as committed, so write the last key twice.
    await cluster.members[0]!.client.put(`k${keys - 1}`, `${keys - 1}`);
    const hasAll = async () => (await survivor.client.status()).revision > keys + 1;
    await eventually("the survivor has all keys", hasAll);
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const { name } of cluster.members.splice(0, 2)) rmSync(join(dir, name), { recursive: true });

    await cluster.startMember(survivor, "new", { "force-new-cluster": true });
    await cluster.ready();
    await holds(survivor, keys);
    const members = await survivor.client.memberList();
    if (members.length !== 1) throw new ViolationError(`expected 1 member, got ${members.length}`);
    await survivor.client.put("alone", "1");

    // Restart without `--force-new-cluster`.
    await survivor.kill();
    await cluster.startMember(survivor);
    await cluster.ready();
    await grow(cluster);
    await grow(cluster);
    await cluster.members[1]!.client.put("grown", "1");
    for (const member of cluster.members) await holds(member, keys + 2);
    const { revision } = await survivor.client.status();
    const hashes = await Promise.all(cluster.members.map(({ client }) => client.hashKv(revision)));
    if (new Set(hashes).size > 1) throw new ViolationError(`HashKV differs: ${hashes.join(", ")}`);
  } finally {
    await cluster.close();
  }
}

/** Adds a learner, waits until it has caught up, and promotes it. */
async function grow(cluster: Cluster): Promise<void> {
  const { client } = cluster.members[0]!;
  const member = await cluster.addMember();
  const id = await eventually("a learner is added", () => client.memberAdd(member.peerUrl, true), {
    retryOnError: true,
  });
  await cluster.startMember(member, "existing");
  await eventually("the learner is promoted", () => client.memberPromote(id), { retryOnError: true });
  await eventually(
    "the new member reports that it is a voter",
    async () => {
      if ((await member.client.status(1_000)).isLearner) throw new Error("still a learner");
    },
    { retryOnError: true },
  );
}

async function holds({ url, client }: ClusterMember, count: number): Promise<void> {
  const { rows } = await client.readAll(0);
  if (rows.length !== count) throw new ViolationError(`${url} holds ${rows.length} keys of ${count}`);
  const wrong = rows.find(({ key, value }) => key.startsWith("k") && key !== `k${value}`);
  if (wrong) throw new ViolationError(`${url} holds ${wrong.key}=${wrong.value}`);
}
