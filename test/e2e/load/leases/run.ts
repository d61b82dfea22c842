/**
 * `npm run suite -- leases`: clientv3 keeps many leases alive in a cluster whose members are 25 ms apart, and
 * none is lost.
 */

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { goClient } from "../../../compat/clients/external-clients.ts";
import { Cluster } from "../../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { PeerNetwork } from "../../../framework/cluster/peer-network.ts";
import { freePort } from "../../../framework/ports.ts";
import { Report } from "../../../framework/report.ts";
import { select } from "../../../framework/select.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { tool } from "../../../framework/tools.ts";

interface Scenario {
  readonly leases: number;
  readonly streams: number;
  /** The member that runs etcd, if any. `n1` is the initial leader, and the client connects to `n2`. */
  readonly etcdMember?: "n1" | "n2";
  /** A subcommand that runs between the client and `n2`. */
  readonly proxy?: "grpc-proxy" | "gateway";
  readonly restarts: boolean;
}

const scenarios: Readonly<Record<string, Scenario>> = {
  "one-stream": { leases: 10_000, streams: 1, restarts: true },
  "many-streams": { leases: 10_000, streams: 500, restarts: true },
  "grpc-proxy": { leases: 10_000, streams: 1, proxy: "grpc-proxy", restarts: true },
  gateway: { leases: 10_000, streams: 1, proxy: "gateway", restarts: false },
  "etcd-leader": { leases: 5_000, streams: 1, etcdMember: "n1", restarts: false },
  // An etcd follower forwards the renewals of a stream one at a time.
  "etcd-follower": { leases: 200, streams: 20, etcdMember: "n2", restarts: false },
};

const { options, binary, dir } = setUpSuite(
  "leases",
  {
    only: { type: "string" },
    ttl: { type: "string", default: "10" },
    etcd: { type: "string" },
  },
  `  --only REGEX    the checks that match, of ${Object.keys(scenarios).join()}
  --ttl SECONDS   the TTL of the leases (default 10)
  --etcd PATH     the etcd binary for mixed clusters (default: built from source)`,
);
const selected = select(Object.keys(scenarios), options.only);
const ttlSeconds = Number(options.ttl);
const client = await goClient();

/** Restarts every member, the leader last, so that the client's member and the leader both change. */
async function rollingRestart(cluster: Cluster): Promise<void> {
  for (const member of cluster.members.toReversed()) {
    await member.server!.stop();
    await cluster.startMember(member, "existing");
    await cluster.ready();
    await sleep(2_000);
  }
}

/** Returns the endpoint for the client. */
async function startProxy(kind: string, target: ClusterMember, children: ChildProcess[]): Promise<string> {
  const address = `127.0.0.1:${await freePort()}`;
  const args = [kind, "start", `--endpoints=${new URL(target.url).host}`, `--listen-addr=${address}`];
  children.push(spawn(binary, args, { stdio: "ignore" }));
  return address;
}

async function run(name: string, scenario: Scenario): Promise<void> {
  const { leases, streams, etcdMember, proxy } = scenario;
  const binaryOverrides = new Map<string, string>();
  if (etcdMember) binaryOverrides.set(etcdMember, options.etcd ?? (await tool("etcd")));
  const network = new PeerNetwork(25);
  const cluster = await Cluster.start({
    binary,
    dir: join(dir, name),
    size: 3,
    network,
    binaryOverrides,
  });
  const children: ChildProcess[] = [];
  try {
    const [first, follower] = cluster.members as [ClusterMember, ClusterMember];
    const leader = await cluster.waitForLeader();
    if (leader !== first) await leader.client.moveLeader((await first.client.status()).memberId);
    const endpoint = proxy ? await startProxy(proxy, follower, children) : follower.url;
    const args = ["leases", endpoint, leases, ttlSeconds, streams].map(String);
    const child = spawn(client.binary, args, { stdio: ["pipe", "pipe", "inherit"] });
    children.push(child);
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    assert.equal((await lines.next()).value, "READY");
    if (scenario.restarts) await rollingRestart(cluster);
    // A lease that is no longer renewed expires within its TTL plus an election timeout.
    await sleep(ttlSeconds * 1000 + 3_000);
    child.stdin.write("\n");
    const value = String((await lines.next()).value);
    console.log(`${name}: ${value}`);
    const { expired, abandoned } = JSON.parse(value);
    assert.deepEqual({ expired, abandoned }, { expired: 0, abandoned: 0 });
  } finally {
    for (const child of children) child.kill("SIGKILL");
    await cluster.close();
  }
}

const report = new Report();
for (const name of selected) {
  const scenario = scenarios[name]!;
  await report.check(
    `${name}: none of ${scenario.leases} leases is lost`,
    () => run(name, scenario),
    900_000,
  );
}
report.finish();
process.exit();
