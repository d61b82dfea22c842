/**
 * Repeats each kind of request, connection and failure on three members with TLS, and compares heap
 * snapshots.
 */
import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { KV, Lease } from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../../src/transport/testing/test-ca.ts";
import { Cluster } from "../../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import type { Report } from "../../../framework/report.ts";
import { connections, failures, type Operation, requests, Target } from "./churn.ts";
import { repeat } from "./workloads.ts";

const allOperations = Object.entries<Operation>({ ...requests, ...connections, ...failures });
/** On a busy host, more concurrent handshakes than this would time out. */
const callers = 24;
/**
 * These repetitions precede the first snapshot. They load the code, and fill the tail of the Raft log with
 * entries of their size.
 */
const warmUps = 3000;
/**
 * A leak takes at least one object or one slot of 8 bytes per repetition, on the third of them that a member
 * receives.
 */
const objectsPerRepetitionMax = 1 / 10;
const bytesPerRepetitionMax = 2;
/**
 * Heaps of the same member differ by this much without any leak, because of the tail of the Raft log and the
 * pools of buffers.
 */
const noise: Usage = {
  objects: 4000,
  buffers: 4000,
  bytes: 256 * 1024,
  bufferBytes: 4 * 1024 * 1024,
  descriptors: 8,
};
/**
 * A mix of all operations fills the tail of the Raft log with the same entries before both snapshots. It runs
 * with so few repetitions that `noise` would hide a leak of one buffer or three objects in each. At 2,000,
 * about 700 of these objects are the boundaries that `LiveCounts` caches for the ranges.
 */
const fullMixNoise: Usage = { ...noise, objects: 1500, buffers: 200 };
/** Caches of bounded size, such as that of absent keys, are released within this time. */
const settleMs = 90_000;

interface Usage {
  /** The number of objects, except for the strings in the engine's caches. */
  readonly objects: number;
  /** The number of Uint8Arrays and Buffers. */
  readonly buffers: number;
  /** The size of everything but ArrayBuffers. */
  readonly bytes: number;
  readonly bufferBytes: number;
  readonly descriptors: number;
}

interface HeapSnapshot {
  readonly snapshot: {
    readonly meta: {
      readonly node_fields: readonly string[];
      readonly node_types: readonly [readonly string[]];
      readonly edge_fields: readonly string[];
    };
  };
  readonly nodes: readonly number[];
  /** Grouped by the node that they start from, in the order of `nodes`. */
  readonly edges: readonly number[];
  readonly strings: readonly string[];
}

/**
 * Counts the strings that no object refers to, only the engine. It caches the text of up to 4,096 fractions
 * and 1,024 integers, which no collection frees, and takes thousands of scrapes and connections to get there.
 */
function countEngineStrings({ snapshot, nodes, edges, strings }: HeapSnapshot): number {
  const { node_fields: nodeFields, node_types: nodeTypes, edge_fields: edgeFields } = snapshot.meta;
  const typeAt = nodeFields.indexOf("type");
  const nameAt = nodeFields.indexOf("name");
  const edgeCountAt = nodeFields.indexOf("edge_count");

  const heldByEngine = new Set<number>();
  const heldByObjects = new Set<number>();
  let targetAt = edgeFields.indexOf("to_node");
  for (let at = 0; at < nodes.length; at += nodeFields.length) {
    const held = strings[nodes[at + nameAt]!] === "(GC roots)" ? heldByEngine : heldByObjects;
    for (let edge = 0; edge < nodes[at + edgeCountAt]!; edge++) {
      held.add(edges[targetAt]!);
      targetAt += edgeFields.length;
    }
  }

  const isString = (at: number) => nodeTypes[0][nodes[at + typeAt]!] === "string";
  return [...heldByEngine].filter((at) => isString(at) && !heldByObjects.has(at)).length;
}

/**
 * Measures the heap after a full collection, which the snapshot starts with. Saves the snapshot in `file`.
 */
async function usageOf({ url, server }: ClusterMember, ca: string, file: string): Promise<Usage> {
  const descriptors = readdirSync(`/proc/${server!.pid}/fd`).length;
  const response = new Promise<NodeJS.ReadableStream>((resolve, reject) =>
    get(`${url}/debug/pprof/heap`, { ca, agent: false }, resolve).on("error", reject),
  );
  const json = await text(await response);
  writeFileSync(file, json);

  const heap = JSON.parse(json) as HeapSnapshot;
  const { snapshot, nodes, strings } = heap;
  const fields = snapshot.meta.node_fields;
  const [nameAt, sizeAt] = [fields.indexOf("name"), fields.indexOf("self_size")];
  const objects = nodes.length / fields.length - countEngineStrings(heap);
  const usage = { objects, buffers: 0, bytes: 0, bufferBytes: 0, descriptors };
  for (let at = 0; at < nodes.length; at += fields.length) {
    const name = strings[nodes[at + nameAt]!];
    if (name === "Uint8Array" || name === "Buffer") usage.buffers++;
    usage[name === "ArrayBuffer" ? "bufferBytes" : "bytes"] += nodes[at + sizeAt]!;
  }
  return usage;
}

/** Waits until the leases have expired, and compacts, which also writes every member's memtable. */
async function settle({ client }: Target): Promise<void> {
  const hasNoLeases = async () => (await client.call(Lease.method.leaseLeases, {})).leases.length === 0;
  await eventually("all leases have expired", hasNoLeases, { timeoutMs: 600_000, intervalMs: 1000 });
  const revision = BigInt(await client.put("latest", ""));
  await client.call(KV.method.compact, { revision, physical: true }, { timeoutMs: 600_000 });
}

export interface LeakOptions {
  readonly binary: string;
  readonly dir: string;
  readonly repetitions: number;
  /** Selects operations by name. */
  readonly filter: RegExp;
  /**
   * Mixes the operations in one check, which needs far fewer snapshots. All of them together may then leave
   * only as much as one may otherwise, but a failure does not name the operation.
   */
  readonly isMixed: boolean;
}

export async function checkLeaks(
  report: Report,
  { binary, dir, repetitions, filter, isMixed }: LeakOptions,
): Promise<void> {
  const ca = await TestCa.create();
  const { cert, key } = await ca.issue({ ips: ["127.0.0.1"] });
  const pemFile = join(dir, "member.pem");
  writeFileSync(pemFile, `${cert}\n${key}`);
  // Leader changes fail requests, so the election timeout allows for a busy host.
  const flags = [
    `--cert-file=${pemFile}`,
    `--key-file=${pemFile}`,
    "--enable-pprof",
    "--election-timeout=5000",
  ];
  await using cluster = await Cluster.create({ binary, dir, size: 3, flags, tls: { clients: true } });
  for (const member of cluster.members) await cluster.startMember(member);

  const targets = await Promise.all(cluster.urls.map((url) => Target.whenReady(url, ca.cert)));
  let lastId = 0;
  const run = (mix: readonly Operation[], count: number) =>
    repeat(targets, { count, callers }, (target, index) => mix[index % mix.length]!(target, ++lastId));
  const measure = async (when: string) => {
    await settle(targets[0]!);
    return Promise.all(
      cluster.members.map((member) =>
        usageOf(member, ca.cert, join(dir, `${member.name}-${when}.heapsnapshot`)),
      ),
    );
  };

  // The first snapshot loads the profiler.
  await measure("before");

  for (const [name, mix] of mixesOf(filter, isMixed)) {
    const allowed = mix.length === allOperations.length ? fullMixNoise : noise;
    const check = async () => {
      await run(mix, warmUps);
      const before = await measure("before");
      await run(mix, repetitions * mix.length);

      const endMs = performance.now() + settleMs;
      let growth = largestGrowth(before, await measure("after"));
      while (isLeak(growth, allowed, repetitions) && performance.now() < endMs) {
        await sleep(settleMs / 6);
        growth = largestGrowth(before, await measure("after"));
      }

      console.log(`largest growth of a member: ${JSON.stringify(growth)}`);
      assert.ok(!isLeak(growth, allowed, repetitions), "the heap or the number of descriptors has grown");
    };
    await report.check(`${repetitions} ${name} leave nothing behind`, check, 3_600_000);
  }
  for (const { client } of targets) client.close();
}

/** Returns the operations of each check, by its name. */
function mixesOf(filter: RegExp, isMixed: boolean): Map<string, Operation[]> {
  const selected = allOperations.filter(([name]) => filter.test(name));
  if (!isMixed || selected.length === 0)
    return new Map(selected.map(([name, operation]) => [name, [operation]]));

  const mix = selected.map(([, operation]) => operation);
  return new Map([[`repetitions of ${mix.length} operations`, mix]]);
}

function largestGrowth(before: readonly Usage[], after: readonly Usage[]): Usage {
  const of = (what: keyof Usage) => Math.max(...after.map((usage, at) => usage[what] - before[at]![what]));
  return {
    objects: of("objects"),
    buffers: of("buffers"),
    bytes: of("bytes"),
    bufferBytes: of("bufferBytes"),
    descriptors: of("descriptors"),
  };
}

const isLeak = (growth: Usage, allowed: Usage, repetitions: number): boolean =>
  growth.objects > allowed.objects + objectsPerRepetitionMax * repetitions ||
  growth.buffers > allowed.buffers + objectsPerRepetitionMax * repetitions ||
  growth.bytes > allowed.bytes + bytesPerRepetitionMax * repetitions ||
  growth.bufferBytes > allowed.bufferBytes ||
  growth.descriptors > allowed.descriptors;
