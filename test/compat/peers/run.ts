/**
 * `npm run suite -- peers`: runs etclite's Raft and peer transport as a member of a real etcd cluster. The
 * first run needs Go to build etcd.
 */
import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { MemberId, RaftIndex } from "../../../src/lib/ids.ts";
import { createLogger, type Logger } from "../../../src/lib/logger.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { formatId } from "../../../src/state/membership/member.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { Report, skip } from "../../framework/report.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { BareMember, fakeTtlSeconds } from "./bare-member.ts";

const { values: options } = parseArgs({
  options: {
    keep: { type: "boolean", default: false },
    verbose: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (options.help) {
  console.log(`usage: npm run suite -- peers [options]
  --keep          keep the temporary directory
  --verbose       print the member's log`);
  process.exit(0);
}

/** Snapshot often and retain few entries, so that a joining member soon needs a snapshot. */
const snapshotFlags = ["--snapshot-count=100", "--snapshot-catchup-entries=20"];

const startEtcd = (member: ClusterMember, initialCluster: string, state: "new" | "existing") =>
  member.start([`--initial-cluster=${initialCluster}`, `--initial-cluster-state=${state}`, ...snapshotFlags]);

const report = new Report();
const dir = scratchDir("peers", options);
const etcdctl = await tool("etcdctl");
const etcd = { dir, binary: await tool("etcd") };
const [a, b] = [await ClusterMember.create("a", etcd), await ClusterMember.create("b", etcd)];
const etcliteUrl = `http://127.0.0.1:${await freePort()}`;
const warnings: string[] = [];
let etclite!: BareMember;

function loggerOf(): Logger {
  return createLogger({
    sink: {
      write: (line) => {
        if (/"level":"(?:warn|error)"/.test(line)) warnings.push(line);
        if (options.verbose) process.stderr.write(line);
      },
    },
    wallMs: () => Date.now(),
    level: options.verbose ? "debug" : "info",
  });
}

async function ctl(member: ClusterMember, ...args: string[]): Promise<string> {
  const result = await mustExec(etcdctl, [`--endpoints=${member.url}`, "--command-timeout=10s", ...args], {
    env: cleanEnvironment(),
  });
  return result.stdout;
}

/** Returns the member's status as reported by etcdctl. */
async function statusOf(
  member: ClusterMember,
): Promise<{ leader: bigint; appliedIndex: number; id: bigint }> {
  const text = await ctl(member, "endpoint", "status", "-w", "json");
  const number = (name: string): bigint => BigInt(new RegExp(`"${name}":(\\d+)`).exec(text)?.[1] ?? 0);
  return {
    leader: number("leader"),
    appliedIndex: Number(number("raftAppliedIndex")),
    id: number("member_id"),
  };
}

/** Without etcdctl, because a busy host takes longer to start it 150 times than a check may take. */
async function put(member: ClusterMember, key: string, value: string): Promise<void> {
  await member.client.put(key, value);
}

const etcliteValue = (key: string): string | undefined => {
  const value = etclite.values.get(key);
  return value && new TextDecoder().decode(value);
};

/** Retries a put until it succeeds. Puts fail while there is no leader. */
async function putWithRetry(member: ClusterMember, key: string, value: string): Promise<void> {
  await eventually(
    `a put through ${member.name} succeeds`,
    async () => {
      const args = [`--endpoints=${member.url}`, "--command-timeout=2s", "put", key, value];
      return (await exec(etcdctl, args, { env: cleanEnvironment() })).status === 0;
    },
    { timeoutMs: 30_000 },
  );
}

/** Returns member a's database, which must be at applied index `index`. The cluster must be idle. */
async function databaseAt(index: RaftIndex): Promise<Uint8Array> {
  const status = await statusOf(a);
  assert.equal(status.appliedIndex, index, "etcd is at a different applied index");
  const file = join(dir, "saved.db");
  rmSync(file, { force: true });
  await ctl(a, "snapshot", "save", file);
  const bytes = readFileSync(file);
  // Strip the trailing checksum, which is not sent between peers.
  assert.equal(bytes.length % 512, 32);
  return bytes.subarray(0, bytes.length - 32);
}

/**
 * Like `ctl`, but retries until it succeeds. etcd rejects membership changes until all members have been
 * connected for a while.
 */
async function ctlWithRetry(member: ClusterMember, ...args: string[]): Promise<void> {
  const all = [`--endpoints=${member.url}`, "--command-timeout=5s", ...args];
  let stderr = "";
  await eventually(
    `etcdctl ${args.join(" ")} succeeds`,
    async () => {
      const result = await exec(etcdctl, all, { env: cleanEnvironment() });
      stderr = result.stderr;
      return result.status === 0;
    },
    { timeoutMs: 20_000, intervalMs: 500 },
  ).catch((error: Error) => {
    throw new Error(`${error.message}: ${stderr}`);
  });
}

/** Runs a check, or skips it if an earlier one failed, because each step depends on the previous ones. */
async function step(name: string, body: () => Promise<void>): Promise<void> {
  await report.check(name, async () => {
    if (report.failures.length > 0) skip("an earlier step failed");
    await body();
  });
}

const initial = `a=${a.peerUrl},b=${b.peerUrl}`;
for (const member of [a, b]) startEtcd(member, initial, "new");
await Promise.all([a.ready(), b.ready()]);

await step("etclite receives a snapshot from etcd", async () => {
  for (let i = 0; i < 150; i++) await put(a, `early ${i}`, "x");
  await ctlWithRetry(a, "member", "add", "etclite", `--peer-urls=${etcliteUrl}`);
  etclite = await BareMember.join({
    url: etcliteUrl,
    peerUrls: [a.peerUrl, b.peerUrl],
    dir: join(dir, "etclite"),
    logger: loggerOf(),
    database: databaseAt,
  });
  await eventually("a snapshot is received", () => etclite.snapshots.length > 0);
  const text = (
    await mustExec(await tool("etcdutl"), ["snapshot", "status", etclite.snapshotFile, "-w", "json"])
  ).stdout;
  const { totalKey, revision } = JSON.parse(text) as { totalKey: number; revision: number };
  assert.ok(totalKey >= 100 && revision >= 100, text);
});

await step("etclite receives appends and heartbeats from etcd over both streams", async () => {
  const { leader } = await statusOf(a);
  await eventually("etclite knows the leader", () => etclite.node.leader === leader);
  for (let i = 0; i < 20; i++) await put(i % 2 === 0 ? a : b, `key ${i}`, `value ${i}`);
  await eventually("all entries are applied", () => etcliteValue("key 19") === "value 19");
  for (let i = 0; i < 20; i++) assert.equal(etcliteValue(`key ${i}`), `value ${i}`);
  const before = etclite.received.messages;
  await eventually("heartbeats arrive", () => etclite.received.messages > before + 5);
  const leaderMember = leader === (await statusOf(a)).id ? a : b;
  for (const type of ["stream MsgApp v2", "stream Message"]) {
    const line = new RegExp(
      `established TCP streaming connection with remote peer","stream-writer-type":"${type}".*"remote-peer-id":"${formatId(etclite.id)}"`,
    );
    assert.match(leaderMember.log(), line);
  }
});

await step("etcd accepts a proposal from etclite", async () => {
  assert.match(await ctl(a, "member", "list"), new RegExp(`^${formatId(etclite.id)}, unstarted,`, "m"));
  etclite.publish("etclite");
  const started = new RegExp(
    `^${formatId(etclite.id)}, started, etclite, ${etcliteUrl}, ${etcliteUrl}, false$`,
    "m",
  );
  await eventually("the member is listed as started", async () =>
    started.test(await ctl(a, "member", "list")),
  );
});

await step("large values are replicated to etclite", async () => {
  const value = "v".repeat(1_000_000);
  await mustExec(etcdctl, [`--endpoints=${a.url}`, "put", "large"], {
    env: cleanEnvironment(),
    input: value,
  });
  await eventually("the put is applied", () => etcliteValue("large") === value);
});

await step("etclite's acknowledgements complete the quorum while one etcd member is down", async () => {
  const { leader, id } = await statusOf(a);
  const [leaderMember, other] = leader === id ? [a, b] : [b, a];
  await other.kill();
  for (let i = 0; i < 10; i++) await put(leaderMember, `two ${i}`, "of three");
  await eventually("all entries are applied", () => etcliteValue("two 9") === "of three");
  startEtcd(other, initial, "existing");
  await other.ready();
});

await step("etclite's vote elects a new leader when the leader fails", async () => {
  const { leader, id } = await statusOf(a);
  // If etclite were already the leader, this step would not test its vote.
  assert.notEqual(leader, etclite.id);
  const [leaderMember, other] = leader === id ? [a, b] : [b, a];
  await leaderMember.kill();
  await putWithRetry(other, "after", "election");
  await eventually("the put is applied", () => etcliteValue("after") === "election");
  assert.notEqual(etclite.node.leader, leader);
  startEtcd(leaderMember, initial, "existing");
  await leaderMember.ready();
});

/** Makes etclite the leader. On a busy host it may have lost leadership since the last transfer. */
async function makeEtcliteLeader(): Promise<void> {
  const { leader, id } = await statusOf(a);
  if (leader !== etclite.id) await ctl(leader === id ? a : b, "move-leader", formatId(etclite.id));
  await eventually("etclite is the leader", () => etclite.node.role === "leader");
  for (const member of [a, b]) {
    await eventually(
      `${member.name} knows the new leader`,
      async () => (await statusOf(member)).leader === etclite.id,
    );
  }
}

await step("etclite leads etcd followers after a leadership transfer", async () => {
  await makeEtcliteLeader();
  for (let i = 0; i < 50; i++) await put(i % 2 === 0 ? a : b, `led ${i}`, `by us ${i}`);
  assert.equal(await ctl(b, "get", "led 48", "--print-value-only"), "by us 48\n");
  assert.equal(await ctl(a, "get", "led 49", "--print-value-only"), "by us 49\n");
});

await step("etclite replicates large appends to etcd", async () => {
  const values = Array.from({ length: 40 }, (_, i) => `${i}:${"w".repeat(200_000)}`);
  const env = cleanEnvironment();
  const puts = values.map((value, i) =>
    mustExec(etcdctl, [`--endpoints=${(i % 2 === 0 ? a : b).url}`, "put", `bulk ${i}`], {
      env,
      input: value,
    }),
  );
  await Promise.all(puts);
  for (const member of [a, b]) {
    await eventually(`${member.name} has all values`, async () => {
      const text = await ctl(member, "get", "bulk ", "--prefix", "--print-value-only", "--consistency=s");
      return text.trimEnd().split("\n").sort().join() === values.toSorted().join();
    });
  }
  const both = `--endpoints=${a.url},${b.url}`;
  const hashes = (await mustExec(etcdctl, [both, "endpoint", "hashkv", "-w", "json"], { env })).stdout;
  const found = [...hashes.matchAll(/"hash":(\d+)/g)].map(([, hash]) => hash);
  assert.equal(found.length, 2);
  assert.equal(found[0], found[1]);
});

await step("etcd followers forward lease requests to the etclite leader", async () => {
  await makeEtcliteLeader();
  const granted = /lease ([0-9a-f]+) granted/.exec(await ctl(a, "lease", "grant", "600"))?.[1] as string;
  for (const member of [a, b]) {
    const kept = await ctl(member, "lease", "keep-alive", "--once", granted);
    assert.match(kept, new RegExp(`keepalived with TTL\\(${fakeTtlSeconds}\\)`));
    const left = await ctl(member, "lease", "timetolive", granted, "--keys");
    assert.match(left, new RegExp(`TTL\\(${fakeTtlSeconds + 1}s\\), remaining\\(${fakeTtlSeconds}s\\)`));
    assert.ok(left.includes(`key of ${BigInt(`0x${granted}`)}`), left);
  }
});

await step("etcd accepts a snapshot from etclite", async () => {
  const { id } = await statusOf(b);
  await b.kill();
  await ctlWithRetry(a, "member", "remove", formatId(id));
  rmSync(b.dataDir, { recursive: true });
  await ctlWithRetry(a, "member", "add", "b", `--peer-urls=${b.peerUrl}`);
  await eventually("etclite has applied the membership change", () =>
    [...etclite.members.values()].some((member) => member.name === "" && member.id !== id),
  );
  await eventually(
    "a has applied the membership change",
    async () => (await statusOf(a)).appliedIndex === etclite.node.appliedIndex,
  );
  etclite.compact();
  startEtcd(b, `a=${a.peerUrl},b=${b.peerUrl},etclite=${etcliteUrl}`, "existing");
  await b.ready();
  assert.match(b.log(), /received and saved database snapshot/);
  assert.match(b.log(), /applied snapshot/);
  await put(a, "after the snapshot", "too");
  await eventually("b has the keys from before and after the snapshot", async () => {
    const text = await ctl(b, "get", "", "--prefix", "--keys-only", "--consistency=s");
    return /^early 149$/m.test(text) && /^after the snapshot$/m.test(text);
  });
  assert.match(etclite.metrics.expose(), /^etcd_network_snapshot_send_success\{To="[0-9a-f]+"\} 1$/m);
});

await step("etclite transfers leadership back and is notified of its removal", async () => {
  const { id } = await statusOf(a);
  etclite.node.transferLeader(id as MemberId);
  await eventually("a is the leader", async () => (await statusOf(a)).leader === id);
  await ctlWithRetry(a, "member", "remove", formatId(etclite.id));
  await eventually("etclite is notified of its removal", () => etclite.isRemoved, { timeoutMs: 20_000 });
  await put(a, "without", "us");
});

await etclite?.stop();
await Promise.all([a.kill(), b.kill()]);
if (report.failures.length > 0) console.log(warnings.slice(-20).join(""));
report.finish();
