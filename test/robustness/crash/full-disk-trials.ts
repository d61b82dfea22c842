/** Fills real file systems under a single member. Mounting requires root on Linux. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { flagsOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { SmallDisk } from "../../framework/cluster/small-disk.ts";
import type { Report } from "../../framework/report.ts";
import { post } from "./recovery-copies.ts";
import { untilReserved } from "./reserve.ts";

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
    "a member with many keys accepts writes on a disk that other files have filled, and can delete every key",
    () => onDisks(options, ["many"], (mounted) => serveFromReserve(mounted[0]!), 256),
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
  await untilReserved(member);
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
  await eventually("reads succeed", async () => (await value("small")) === "1", despiteErrors);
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
  await eventually(
    "writes are accepted again",
    async () => {
      await member.postPut("small", "2");
      return true;
    },
    despiteErrors,
  );
  assert.equal(await value("small"), "2");
  assert.equal(await member.stop(), 0);
}

async function startWithReserve(member: ClusterMember): Promise<void> {
  member.start(flagsOf([member]));
  await member.ready();
  await untilReserved(member);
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
  eventually("writes are accepted again", () => member.postPut("small", "1").then(() => true), despiteErrors);

async function burstAndEmpty({ member }: MemberOnDisk, shape: Shape): Promise<void> {
  await startWithReserve(member);
  await member.post("lease/grant", { ID: 7, TTL: 3600 });
  await assert.rejects(burst(member, shape, 1e6), noSpace);
  await deleteAndReclaim(member, "k", "l");
  await untilWritable(member);
}

/** Fills the disk with another file. The member learns of that when it next writes to its database. */
async function crowdOut({ member, disk }: MemberOnDisk): Promise<void> {
  await member.post("maintenance/defragment");
  await disk.fill(0);
  await member.post("kv/compaction", { revision: 2, physical: true });
}

async function deleteInPortions({ member, disk }: MemberOnDisk): Promise<void> {
  await startWithReserve(member);
  await burst(member, { ...shapes[0]!, valueBytes: 300 }, 25_000);
  await crowdOut({ member, disk });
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

/** Deleting these keys takes more than the reserve's steps release, but less than half of the reserve. */
async function serveFromReserve({ member, disk }: MemberOnDisk): Promise<void> {
  await startWithReserve(member);
  await burst(member, shapes[0]!, 28_000);
  await crowdOut({ member, disk });

  for (let i = 0; i < 100; i++) await member.postPut("small", big.slice(0, 1_500));

  await deleteAndReclaim(member, "k", "l");
}
