/**
 * Fills real file systems under a single member and under members of a three-member cluster. Mounting
 * requires root on Linux.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { Client } from "../../../src/client/client.ts";
import { watch } from "../../../src/client/methods/watch.ts";
import { flagsOf, leaderOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { SmallDisk } from "../../framework/cluster/small-disk.ts";
import { type Report, until } from "../../framework/report.ts";
import { post } from "./recovery-copies.ts";

const MiB = 1024 * 1024;
const noSpace = /database space exceeded/;
const big = "x".repeat(700_000);
const timeoutMs = 240_000;

const shapes = [
  { name: "tiny values", keyBytes: 30, valueBytes: 10, lease: 0 },
  { name: "long leased keys", keyBytes: 200, valueBytes: 10, lease: 7 },
  { name: "large values", keyBytes: 30, valueBytes: 1_000_000, lease: 0 },
];
type Shape = (typeof shapes)[number];

interface TrialOptions {
  readonly binary: string;
  readonly dir: string;
}

interface MemberOnDisk {
  readonly member: ClusterMember;
  readonly disk: SmallDisk;
}

export async function fullDiskTrials(report: Report, options: TrialOptions): Promise<void> {
  await report.check(
    "a member with a full disk serves reads, restarts, and accepts writes again once keys are deleted",
    () => onDisks(options, ["alone"], fillAndEmpty),
    timeoutMs,
  );
  for (const [at, shape] of shapes.entries()) {
    await report.check(
      `delete, compact and defragment end a full disk after a burst of ${shape.name}`,
      () => onDisks(options, [`burst${at}`], (mounted) => burstAndEmpty(mounted[0]!, shape), 24),
      timeoutMs,
    );
  }
  await report.check(
    "a deletion that other files have left no space for is rejected, and smaller ones end the full disk",
    () => onDisks(options, ["crowded"], (mounted) => deleteInPortions(mounted[0]!), 32),
    timeoutMs,
  );
  await report.check(
    "a leader with a full disk transfers leadership and its peers keep serving",
    () => onDisks(options, ["one", "two", "three"], fillLeaderDisk),
    timeoutMs,
  );
  await report.check(
    "a follower with a full disk rejects linearizable reads and watches, and catches up once space is freed",
    () => onDisks(options, ["four", "five", "six"], fillFollowerDisk),
    timeoutMs,
  );
}

async function onDisks(
  { binary, dir }: TrialOptions,
  names: readonly string[],
  run: (mounted: readonly MemberOnDisk[]) => Promise<void>,
  sizeMiB = 128,
): Promise<void> {
  const membersOnDisks: MemberOnDisk[] = [];
  try {
    for (const name of names) {
      const member = await ClusterMember.create(name, { dir: join(dir, "full"), binary });
      membersOnDisks.push({ member, disk: await SmallDisk.mount(member.dataDir, sizeMiB * MiB) });
    }
    await run(membersOnDisks);
  } finally {
    for (const { member, disk } of membersOnDisks) {
      await member.kill();
      await disk.unmount();
    }
  }
}

async function fillAndEmpty(mounted: readonly MemberOnDisk[]): Promise<void> {
  const { member } = mounted[0]!;
  const flags = flagsOf([member]);
  const value = async (key: string): Promise<string | undefined> => {
    const { kvs } = await member.post<{ kvs?: { value: string }[] }>("kv/range", { key: btoa(key) });
    return kvs && atob(kvs[0]!.value);
  };
  member.start(flags);
  await member.ready();
  await until("the reserve file exists", () => existsSync(join(member.dataDir, "member", "reserve")));
  await member.postPut("small", "1");
  let written = 0;
  await assert.rejects(async () => {
    for (; written < 500; written++) await member.postPut(`big/${written}`, big);
  }, noSpace);
  assert.ok(written > 20, `${written} values`);
  assert.equal(await value("small"), "1");
  // Every acknowledged write must also survive a kill.
  await member.kill();
  member.start(flags);
  await until("reads succeed", async () => (await value("small")) === "1");
  const { count } = await member.post<{ count: string }>("kv/range", {
    key: btoa("big/"),
    range_end: btoa("big0"),
    count_only: true,
  });
  assert.ok(Number(count) >= written, `${count} of ${written}`);
  await member.post("kv/deleterange", { key: btoa("big/"), range_end: btoa("big0") });
  const { header } = await member.post<{ header: { revision: string } }>("kv/range", {
    key: btoa("small"),
  });
  await member.post("kv/compaction", { revision: header.revision });
  await until("writes are accepted again", async () => {
    await member.postPut("small", "2");
    return true;
  });
  assert.equal(await value("small"), "2");
  assert.equal(await member.stop(), 0);
}

async function startWithReserve(member: ClusterMember): Promise<void> {
  member.start(flagsOf([member]));
  await member.ready();
  await until("the reserve file exists", () => existsSync(join(member.dataDir, "member", "reserve")));
}

/** Writes new keys in scattered order from eight clients. The keys start with `k` and a digit. */
async function burst(
  member: ClusterMember,
  { keyBytes, valueBytes, lease }: Shape,
  keys: number,
): Promise<void> {
  let count = 0;
  const value = btoa("v".repeat(valueBytes));
  const put = () => {
    const key = `k${String((count++ * 618_031) % 1e6).padStart(6, "0")}`;
    return { request_put: { key: btoa(key.padEnd(keyBytes, "x")), value, lease } };
  };
  const length = Math.min(128, Math.ceil(100_000 / valueBytes));
  const client = async () => {
    while (count < keys) await member.post("kv/txn", { success: Array.from({ length }, put) });
  };
  for (const result of await Promise.allSettled(Array.from({ length: 8 }, client)))
    if (result.status === "rejected") throw result.reason;
}

async function deleteAndReclaim(member: ClusterMember, from: string, to: string): Promise<void> {
  const range = { key: btoa(from), range_end: btoa(to) };
  const { header } = await member.post<{ header: { revision: string } }>("kv/deleterange", range);
  await member.post("kv/compaction", { revision: header.revision, physical: true });
  await member.post("maintenance/defragment");
}

const untilWritable = (member: ClusterMember) =>
  until("writes are accepted again", () => member.postPut("small", "1").then(() => true));

async function burstAndEmpty({ member }: MemberOnDisk, shape: Shape): Promise<void> {
  await startWithReserve(member);
  await member.post("lease/grant", { ID: 7, TTL: 3600 });
  await assert.rejects(burst(member, shape, 1e6), noSpace);
  await deleteAndReclaim(member, "k", "l");
  await untilWritable(member);
}

async function deleteInPortions({ member, disk }: MemberOnDisk): Promise<void> {
  await startWithReserve(member);
  await burst(member, { ...shapes[0]!, valueBytes: 300 }, 25_000);
  await member.post("maintenance/defragment");
  await disk.fill(0);
  await assert.rejects(async () => {
    for (let i = 0; i < 10; i++) await member.postPut("big", big.slice(0, 100_000));
  }, noSpace);

  // ResourceExhausted would open a client's circuit breaker for the smaller deletions.
  const failedPrecondition = /"code":9,.*too full to delete 25\d+ keys at once/;
  await assert.rejects(
    post(member, "kv/deleterange", { key: btoa("k"), range_end: btoa("l") }),
    failedPrecondition,
  );
  for (let digit = 0; digit < 10; digit++) await deleteAndReclaim(member, `k${digit}`, `k${digit}:`);
  await untilWritable(member);
}

async function fillLeaderDisk(mounted: readonly MemberOnDisk[]): Promise<void> {
  const members = mounted.map(({ member }) => member);
  const flags = flagsOf(members);
  for (const member of members) member.start(flags);
  await Promise.all(members.map((member) => member.ready()));
  const full = await leaderOf(members);
  const { disk } = mounted.find(({ member }) => member === full)!;
  const others = members.filter((member) => member !== full);
  await disk.fill(0);
  let written = 0;
  await until("another member is the leader", async () => {
    await others[0]!.postPut(`key${written++}`, big.slice(0, 100_000));
    return (await leaderOf(members)) !== full;
  });
  await assert.rejects(full.postPut("k", "v"), noSpace);
  for (const member of others) {
    await member.postPut("k", member.name);
    assert.match(await (await fetch(`${member.url}/health`)).text(), /true/);
  }
  await disk.free();
  await until("the former leader accepts writes again", async () => {
    await full.postPut("k", "v");
    return true;
  });
  assert.equal(await full.stop(), 0);
}

async function fillFollowerDisk(mounted: readonly MemberOnDisk[]): Promise<void> {
  const members = mounted.map(({ member }) => member);
  for (const member of members) member.start(flagsOf(members));
  await Promise.all(members.map((member) => member.ready()));
  const leader = await leaderOf(members);
  const { member: follower, disk } = mounted.find(({ member }) => member !== leader)!;
  const client = new Client({ endpoints: [follower.url] });
  const openWatch = () => client.duplex(watch, { requireLeader: true, timeoutMs: 60_000 });
  const watching = await openWatch();
  await disk.fill(0);
  await leader.postPut("first", "1");
  const read = (key: string, serializable: boolean) =>
    follower.post<{ kvs?: unknown[] }>("kv/range", { key: btoa(key), serializable });
  await until("the follower has no disk space for new entries", async () => {
    await leader.postPut("big", big);
    return await read("first", false).then(
      () => false,
      (error: Error) => /unhealthy cluster/.test(error.message),
    );
  });
  for (const stream of [watching, await openWatch()])
    await assert.rejects(stream.next(), /there is no connection available/);
  client.close();
  assert.equal((await read("first", true)).kvs?.length, 1);
  await leader.postPut("last", "1");
  await disk.free();
  await until("the follower has caught up", async () => (await read("last", false)).kvs?.length === 1);
}
