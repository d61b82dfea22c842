/**
 * Fills real file systems under a single member and under members of a three-member cluster. Mounting
 * requires root on Linux.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { flagsOf, leaderOf, MemberProcess, until } from "../../integration/processes/member-process.ts";
import { SmallDisk } from "../../support/cluster/small-disk.ts";
import { freePort } from "../../support/ports.ts";
import type { Report } from "../../support/report.ts";

const MiB = 1024 * 1024;
const noSpace = /database space exceeded/;
const big = "x".repeat(700_000);
const timeoutMs = 240_000;

interface TrialOptions {
  readonly binary: string;
  readonly dir: string;
}

interface MemberOnDisk {
  readonly member: MemberProcess;
  readonly disk: SmallDisk;
}

export async function fullDiskTrials(report: Report, options: TrialOptions): Promise<void> {
  await report.check(
    "a member with a full disk serves reads, restarts, and accepts writes again once keys are deleted",
    () => onDisks(options, ["alone"], fillAndEmpty),
    timeoutMs,
  );
  await report.check(
    "a leader with a full disk transfers leadership and its peers keep serving",
    () => onDisks(options, ["one", "two", "three"], fillLeaderDisk),
    timeoutMs,
  );
  await report.check(
    "a follower with a full disk rejects linearizable reads and catches up once space is freed",
    () => onDisks(options, ["four", "five", "six"], fillFollowerDisk),
    timeoutMs,
  );
}

async function onDisks(
  { binary, dir }: TrialOptions,
  names: readonly string[],
  run: (mounted: readonly MemberOnDisk[]) => Promise<void>,
): Promise<void> {
  const membersOnDisks: MemberOnDisk[] = [];
  try {
    for (const name of names) {
      const ports = { clientPort: await freePort(), peerPort: await freePort() };
      const member = new MemberProcess({ name, dir: join(dir, "full"), binary, ...ports });
      membersOnDisks.push({ member, disk: await SmallDisk.mount(member.dataDir, 128 * MiB) });
    }
    await run(membersOnDisks);
  } finally {
    for (const { member, disk } of membersOnDisks) {
      await member.stop("SIGKILL");
      await disk.unmount();
    }
  }
}

async function fillAndEmpty(mounted: readonly MemberOnDisk[]): Promise<void> {
  const { member } = mounted[0]!;
  const flags = flagsOf([member]);
  const value = async (key: string): Promise<string | undefined> => {
    const { kvs } = await member.call<{ kvs?: { value: string }[] }>("kv/range", { key: btoa(key) });
    return kvs && atob(kvs[0]!.value);
  };
  member.start(flags);
  await member.ready();
  await until("the reserve file exists", () => existsSync(join(member.dataDir, "member", "reserve")));
  await member.put("small", "1");
  let written = 0;
  await assert.rejects(async () => {
    for (; written < 500; written++) await member.put(`big/${written}`, big);
  }, noSpace);
  assert.ok(written > 20, `${written} values`);
  assert.equal(await value("small"), "1");
  // Every acknowledged write must also survive a kill.
  await member.stop("SIGKILL");
  member.start(flags);
  await until("reads succeed", async () => (await value("small")) === "1");
  const { count } = await member.call<{ count: string }>("kv/range", {
    key: btoa("big/"),
    range_end: btoa("big0"),
    count_only: true,
  });
  assert.ok(Number(count) >= written, `${count} of ${written}`);
  await member.call("kv/deleterange", { key: btoa("big/"), range_end: btoa("big0") });
  const { header } = await member.call<{ header: { revision: string } }>("kv/range", {
    key: btoa("small"),
  });
  await member.call("kv/compaction", { revision: header.revision });
  await until("writes are accepted again", async () => {
    await member.put("small", "2");
    return true;
  });
  assert.equal(await value("small"), "2");
  assert.equal(await member.stop(), 0);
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
    await others[0]!.put(`key${written++}`, big.slice(0, 100_000));
    return (await leaderOf(members)) !== full;
  });
  await assert.rejects(full.put("k", "v"), noSpace);
  for (const member of others) {
    await member.put("k", member.name);
    assert.match(await (await fetch(`${member.url}/health`)).text(), /true/);
  }
  await disk.free();
  await until("the former leader accepts writes again", async () => {
    await full.put("k", "v");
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
  await disk.fill(0);
  await leader.put("first", "1");
  const read = (key: string, serializable: boolean) =>
    follower.call<{ kvs?: unknown[] }>("kv/range", { key: btoa(key), serializable });
  await until("the follower has no disk space for new entries", async () => {
    await leader.put("big", big);
    return await read("first", false).then(
      () => false,
      (error: Error) => /unhealthy cluster/.test(error.message),
    );
  });
  assert.equal((await read("first", true)).kvs?.length, 1);
  await leader.put("last", "1");
  await disk.free();
  await until("the follower has caught up", async () => (await read("last", false)).kvs?.length === 1);
}
