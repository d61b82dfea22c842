/**
 * Permanently loses two of three members. The survivor restarts with `--force-new-cluster`, keeps its data
 * and grows back to three.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { PutRequestSchema, PutResponseSchema } from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import { callOnce, hashKv, memberList, status } from "../../support/cluster/calls.ts";
import { grow } from "../../support/cluster/grow.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/report.ts";
import { readAll } from "./read-all.ts";
import { bytesOf } from "./requests.ts";
import { ViolationError } from "./revisions.ts";

const keys = 300;

export async function lostMajority(binary: string, dir: string): Promise<void> {
  const cluster = await ProcessCluster.start({ binary, dir, size: 3 });
  try {
    for (let i = 0; i < keys; i++) await put(cluster.urls[i % 3]!, `k${i}`, `${i}`);
    const survivor = cluster.members[2]!;
    // The WAL records an entry as committed only when the next entry is written. As in etcd,
    // `--force-new-cluster` discards entries that are not recorded as committed, so write the last key twice.
    await put(cluster.urls[0]!, `k${keys - 1}`, `${keys - 1}`);
    const hasAll = async () => (await status(survivor.url)).revision > keys + 1;
    await eventually("the survivor has all keys", hasAll);
    await Promise.all(cluster.members.map((member) => member.kill()));
    for (const { name } of cluster.members.splice(0, 2)) rmSync(join(dir, name), { recursive: true });

    await cluster.startMember(survivor, "new", { "force-new-cluster": true });
    await cluster.ready();
    await holds(survivor.url, keys);
    const members = await memberList(survivor.url);
    if (members.length !== 1) throw new ViolationError(`expected 1 member, got ${members.length}`);
    await put(survivor.url, "alone", "1");

    // Restart without `--force-new-cluster`.
    await survivor.kill();
    await cluster.startMember(survivor);
    await cluster.ready();
    await grow(cluster);
    await grow(cluster);
    await put(cluster.members[1]!.url, "grown", "1");
    for (const { url } of cluster.members) await holds(url, keys + 2);
    const { revision } = await status(survivor.url);
    const hashes = await Promise.all(cluster.urls.map((url) => hashKv(url, revision)));
    if (new Set(hashes).size > 1) throw new ViolationError(`HashKV differs: ${hashes.join(", ")}`);
  } finally {
    await cluster.close();
  }
}

async function put(url: string, key: string, value: string): Promise<void> {
  const types = { input: PutRequestSchema, output: PutResponseSchema };
  await callOnce(url, "KV/Put", types, { key: bytesOf(key), value: bytesOf(value) });
}

async function holds(url: string, count: number): Promise<void> {
  const { rows } = await readAll(url, 0);
  if (rows.length !== count) throw new ViolationError(`${url} holds ${rows.length} keys of ${count}`);
  const wrong = rows.find(({ key, value }) => key.startsWith("k") && key !== `k${value}`);
  if (wrong) throw new ViolationError(`${url} holds ${wrong.key}=${wrong.value}`);
}
