/**
 * Fills the disks of cluster members, which close their client ports only while a peer serves. Mounting
 * requires root on Linux.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { Client } from "../../../src/client/client.ts";
import { watch } from "../../../src/client/methods/watch.ts";
import { toBinary } from "../../../src/codec/messages.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { RawClient } from "../../../src/transport/testing/raw-client.ts";
import { Cluster, type ClusterOptions } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { exec } from "../../framework/exec.ts";
import { httpGet, httpPost } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { PostgresServer, postgresBinDir } from "../../framework/postgres.ts";
import { type Report, skip } from "../../framework/report.ts";
import { untilRedundant, WitnessServer } from "../witness/test-witness.ts";
import { untilReserved } from "./reserve.ts";

const diskBytes = 128 * 1024 * 1024;
const timeoutMs = 240_000;
const closingLine = "this member has closed its client ports, because its disk is full";

type Options = Pick<ClusterOptions, "diskBytes" | "dir"> & { readonly binary: string };

export async function absenceTrials(report: Report, { binary, dir }: Options): Promise<void> {
  const trials = {
    "a leader with a full disk transfers leadership, closes its client ports, and still explains why":
      fillLeader,
    "the write that finds a follower's disk full is excluded by a GOAWAY": writeUntilRefused,
    "two full followers reopen once their leader commits nothing": (options: Options) =>
      fillTwo(options, "healthy"),
    "a full leader and a full follower reopen once the third commits nothing": (options: Options) =>
      fillTwo(options, "full"),
    "a full member of a pair with a witness leaves its clients to its peer": fillOneOfPair,
    "a full member reopens during an outage of the shared log": fillOnSharedLog,
  };
  for (const [at, [name, trial]] of Object.entries(trials).entries()) {
    await report.check(name, () => trial({ binary, diskBytes, dir: join(dir, `absence-${at}`) }), timeoutMs);
  }
}

const isClosed = ({ clientPort }: ClusterMember): Promise<boolean> =>
  httpGet(clientPort, "/livez").then(
    () => false,
    (error: NodeJS.ErrnoException) => error.code === "ECONNREFUSED",
  );

const countClosings = (member: ClusterMember): number => member.log().split(closingLine).length - 1;

function putLarge({ clientPort }: ClusterMember) {
  const request = { key: btoa("large"), value: randomBytes(500_000).toString("base64") };
  return httpPost(clientPort, "/v3/kv/put", JSON.stringify(request), 10_000);
}

/** A member notices a full disk only when it writes. */
async function fillUntilClosed(member: ClusterMember, writer: ClusterMember): Promise<void> {
  await member.disk!.fill(0);
  await eventually(
    `${member.name} has closed its client port`,
    async () => {
      await putLarge(writer);
      return isClosed(member);
    },
    despiteErrors,
  );
}

async function freeUntilWritable(members: readonly ClusterMember[]): Promise<void> {
  for (const { disk } of members) await disk!.free();
  for (const member of members) {
    await eventually(
      `${member.name} accepts writes`,
      async () => (await putLarge(member)).status === 200,
      despiteErrors,
    );
  }
}

async function fillLeader(options: Options): Promise<void> {
  const metricsPorts = new Map<string, number>();
  async function settingsFor(name: string) {
    metricsPorts.set(name, await freePort());
    return { "listen-metrics-urls": `http://127.0.0.1:${metricsPorts.get(name)}` };
  }
  await using cluster = await Cluster.start({ ...options, size: 3, settingsFor });
  const full = await cluster.waitForLeader();
  const peer = cluster.members.find((member) => member !== full)!;
  const client = new Client({ endpoints: [full.url] });
  const watching = await client.duplex(watch, { timeoutMs });

  await fillUntilClosed(full, peer);
  await assert.rejects(watching.next(), { code: 14 });
  client.close();
  assert.notEqual(await cluster.waitForLeader(), full);
  await peer.postPut("key", "value");

  // The probes of kubeadm and of the chart.
  const probe = (path: string) => httpGet(metricsPorts.get(full.name)!, path);
  assert.equal((await probe("/livez")).status, 200);
  assert.equal((await probe("/health?exclude=NOSPACE&serializable=true")).status, 200);
  assert.equal((await probe("/readyz")).status, 503);

  const absent = /^etclite_problems\{kind="absent".*\} 1$/m;
  assert.match((await probe("/metrics")).body, absent);
  await eventually(
    "a peer lists the problem",
    async () => absent.test((await httpGet(peer.clientPort, "/metrics")).body),
    despiteErrors,
  );

  const status = await exec(options.binary, ["ctl", `--endpoints=${cluster.urls.join()}`, "status"]);
  const lines = status.stdout.split("\n").filter((line) => line.includes("closed its client ports"));
  assert.match(
    lines.join(),
    new RegExp(`^${full.name}: has closed its client ports, because its disk is full[^,]*$`),
  );

  await freeUntilWritable([full]);
  assert.equal(countClosings(full), 1);
  assert.equal(await full.stop(), 0);
}

/** gRPC's C core repeats only such a call, and only once, so the port must be closed by then. */
async function writeUntilRefused(options: Options): Promise<void> {
  await using cluster = await Cluster.start({ ...options, size: 3 });
  const leader = await cluster.waitForLeader();
  const full = cluster.members.find((member) => member !== leader)!;

  // Without a reserve, the member could not store a write that it has already forwarded.
  await untilReserved(full);
  await full.disk!.fill(0);
  const client = await RawClient.open(full.clientPort);

  const isRefused = async (id: number) => {
    const request = toBinary("PutRequest", { key: Buffer.from(`key/${id}`), value: randomBytes(8_000) });
    client.unary(id, "/etcdserverpb.KV/Put", request);
    const { resetCode } = await client.response(id);
    return resetCode !== undefined;
  };
  let streamId = 1;
  while (!(await isRefused(streamId))) streamId += 2;

  const before = client.frames.slice(0, client.frames.indexOf(await client.frameOf(3, streamId)));
  const lastGoaway = before.findLast(({ type }) => type === 7);
  assert.equal(lastGoaway?.payload.readUInt32BE(0), streamId - 2);
  assert.ok(await isClosed(full));
}

async function fillTwo(options: Options, leads: "full" | "healthy"): Promise<void> {
  await using cluster = await Cluster.start({ ...options, size: 3 });
  const leader = await cluster.waitForLeader();
  const healthy = leads === "healthy" ? leader : cluster.members.find((member) => member !== leader)!;
  const full = cluster.members.filter((member) => member !== healthy);

  // The full members store entries until their reserves are used up.
  await eventually(
    "the cluster commits no more writes",
    async () => {
      for (const member of full) await member.disk!.fill(0);
      return (await putLarge(healthy)).status !== 200;
    },
    despiteErrors,
  );
  for (const member of full) {
    await eventually(
      `${member.name} gives the real error`,
      async () => {
        const { status, body } = await putLarge(member);
        return status === 429 && body.includes("database space exceeded");
      },
      despiteErrors,
    );
  }

  await freeUntilWritable(full);
}

async function fillOneOfPair(options: Options): Promise<void> {
  await using hub = await WitnessServer.start("etcd", options.dir);
  await using cluster = await Cluster.start({ ...options, ...(await hub.newWitness()).options });
  await untilRedundant(cluster.members.map(({ clientPort }) => clientPort));
  const full = await cluster.waitForLeader();
  const peer = cluster.members.find((member) => member !== full)!;

  await fillUntilClosed(full, peer);
  await peer.postPut("key", "value");

  await peer.kill();
  await eventually("the last member is open", async () => !(await isClosed(full)), despiteErrors);

  await cluster.startMember(peer);
  await freeUntilWritable([full]);
}

async function fillOnSharedLog(options: Options): Promise<void> {
  if (postgresBinDir() === undefined) skip("PostgreSQL is not installed");
  const postgres = await PostgresServer.start();
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => postgres.kill());

  const cluster = cleanup.use(await Cluster.create({ ...options, size: 2 }));
  for (const member of cluster.members) {
    member.start([`--shared-log=${postgres.url()}`]);
    await member.ready();
  }
  const [full, peer] = cluster.members as [ClusterMember, ClusterMember];
  await fillUntilClosed(full, peer);

  await postgres.stop();
  await eventually("the full member is open", async () => !(await isClosed(full)), despiteErrors);
  assert.equal(await isClosed(peer), false);

  await postgres.restart();
  await eventually("the full member has closed again", () => isClosed(full), despiteErrors);
  await freeUntilWritable([full]);
}
