/**
 * Disks on which the figure of `df` misleads: with compression, blocks for root, a quota or no free inode.
 * Each kind of copy also runs on a disk that is really too small. Requires root on Linux, and btrfs-progs.
 */
import assert from "node:assert/strict";
import {
  closeSync,
  existsSync,
  fstatSync,
  futimesSync,
  mkdirSync,
  openSync,
  rmSync,
  statfsSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { names, storesDirOf } from "../../../src/datadir/layout.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { flagsOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { type DiskType, SmallDisk } from "../../framework/cluster/small-disk.ts";
import { databaseOf, zeroHeader } from "../../framework/corrupt-files.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import type { Report } from "../../framework/report.ts";
import { etcdDir } from "../../framework/tools.ts";

const MiB = 1024 * 1024;
/** 60 MB that compress well, half of them in the database's pages and half in its value file. */
const batches = 300;
const smallValuesPerBatch = 100;
const keyCount = batches * (smallValuesPerBatch + 1);
/** The free space for a copy of that data. */
const copyBytes = 28 * MiB;
const shortage = /not enough disk space .*about [\d.]+ MB are needed.* [\d.]+ MB are free/;

/** A small disk, and the members of one trial. */
class Site {
  readonly members: ClusterMember[] = [];
  readonly binary: string;
  /** On the host's disk. */
  readonly dir: string;
  readonly mountPoint: string;

  constructor(binary: string, dir: string) {
    this.binary = binary;
    this.dir = dir;
    this.mountPoint = join(dir, "disk");
  }

  /** Only the member named "small" has its data on the small disk. */
  async member(name: string, binary = this.binary): Promise<ClusterMember> {
    const member = await ClusterMember.create(name, { dir: this.dir, binary });
    if (name === "small") {
      mkdirSync(join(this.mountPoint, name), { mode: 0o700 });
      symlinkSync(join(this.mountPoint, name), member.dataDir);
    }
    this.members.push(member);
    return member;
  }

  /** The figure of `df`. */
  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.mountPoint);
    return bavail * bsize;
  }

  async leaveFree(bytes: number): Promise<void> {
    await mustExec("sync", ["-f", this.mountPoint]);
    await mustExec("fallocate", ["-l", `${this.freeBytes - bytes}`, join(this.mountPoint, "other")]);
    await mustExec("sync", ["-f", this.mountPoint]);
  }

  /** Resolves with the error's text, or with undefined if the command has succeeded. */
  async utl(...args: string[]): Promise<string | undefined> {
    const { status, stderr } = await exec(this.binary, ["utl", ...args]);
    return status === 0 ? undefined : stderr;
  }
}

/** Prepares the data, and returns the attempt to copy it, which resolves with its error, if any. */
type Copy = (site: Site) => Promise<() => Promise<string | undefined>>;

const copies: Readonly<Record<string, Copy>> = {
  "an import from etcd": importEtcd,
  "a leader's snapshot": (site) => catchUp(site, site.binary),
  "an etcd leader's snapshot": async (site) => catchUp(site, await etcdBinary()),
  "a rejoin": rejoin,
  async "a restore"(site) {
    const from = await backUp(site);
    return () => site.utl("restore", "--from", from, "--data-dir", join(site.mountPoint, "restored"));
  },
  async "a drill"(site) {
    const from = await backUp(site);
    return () => site.utl("drill", "--from", from, "--temp-dir", site.mountPoint);
  },
  async "a repair"(site) {
    const member = await site.member("small");
    await loadAndStop(member);
    return () => site.utl("repair", "--data-dir", member.dataDir);
  },
};

/** Returns a stopped member whose next start makes a copy, and the flags for that. */
type WaitingCopy = (site: Site) => Promise<readonly [ClusterMember, readonly string[]]>;

const waitingCopies: Readonly<Record<string, WaitingCopy>> = {
  async "an import"(site) {
    await importEtcd(site);
    return [site.members[0]!, flagsOf(site.members)];
  },
  async "an automatic restore"(site) {
    const from = await backUp(site);
    const member = await site.member("small");
    return [
      member,
      flagsOf([member], ["--recovery=automatic", `--backup-to=${from}`, "--backup-delay=200ms"]),
    ];
  },
  async "a repair from the backup"(site) {
    const from = await backUp(site, "small");
    const member = site.members[0]!;
    rmSync(reserveOf(member), { force: true });
    zeroHeader(databaseOf(member.dataDir));
    return [member, flagsOf([member], [`--backup-to=${from}`])];
  },
};

export async function spaceTrials(report: Report, options: { binary: string; dir: string }): Promise<void> {
  let count = 0;
  const trial = (name: string, type: DiskType, run: (site: Site, disk: SmallDisk) => Promise<void>) => {
    const site = new Site(options.binary, join(options.dir, `space${count++}`));
    const onDisk = async () => {
      const disk = await SmallDisk.mount(site.mountPoint, 400 * MiB, type);
      try {
        await run(site, disk);
      } finally {
        for (const member of site.members) await member.kill();
        await disk.discard();
      }
    };
    return report.check(name, onDisk, 240_000);
  };

  for (const [name, copy] of Object.entries(copies)) {
    await trial(`${name} succeeds on a disk that compresses it`, "compressing btrfs", async (site) => {
      const attempt = await copy(site);
      await site.leaveFree(copyBytes);
      assert.equal(await attempt(), undefined);
    });
    await trial(`${name} fails before it fills a disk that is too small`, "ext4", (site) =>
      fallShort(site, copy),
    );
  }
  await trial(
    "root writes and restarts in ext4's reserved blocks",
    "ext4 with reserved blocks",
    useReservedBlocks,
  );
  for (const isShared of [false, true]) {
    const name = `a member serves reads, restarts and recovers after ${isShared ? "another program" : "it"} has used up its quota`;
    await trial(name, "btrfs", (site, disk) => exceedQuota(site, disk, isShared));
  }
  for (const [name, prepare] of Object.entries(waitingCopies)) {
    await trial(`${name} that has not fitted waits, and continues when space is freed`, "ext4", (site) =>
      waitForSpace(site, prepare),
    );
  }
  await trial("an import copies nothing while the disk of its WAL is full", "ext4", lackWalSpace);
  await trial("root's drill leaves space to other users", "ext4 with reserved blocks", (site) =>
    fallShort(site, copies["a drill"]!),
  );
  await trial("the files of a crashed member can be checked on a read-only disk", "ext4", async (site) => {
    const member = await site.member("small");
    await start([member]);
    await member.postPut("k", "v");
    await member.kill();
    await mustExec("mount", ["-o", "remount,ro", site.mountPoint]);
    assert.equal(await site.utl("check", "--data-dir", member.dataDir), undefined);
  });
  await trial("a member without a free inode logs that", "ext4 with few inodes", lackInodes);
}

async function fallShort(site: Site, copy: Copy): Promise<void> {
  const attempt = await copy(site);
  await site.leaveFree(copyBytes);

  let leastBytes = copyBytes;
  const sampler = setInterval(() => {
    leastBytes = Math.min(leastBytes, site.freeBytes);
  }, 1);
  const error = await attempt().finally(() => clearInterval(sampler));
  assert.match(error ?? "it has succeeded", shortage);
  assert.ok(leastBytes > MiB / 2, `only ${leastBytes} bytes stayed free`);
  await eventually("the copy has been removed", () => site.freeBytes > copyBytes - 6 * MiB);

  rmSync(join(site.mountPoint, "other"));
  assert.equal(await attempt(), undefined);
}

/** The member fails twice, because only its second delay, of at least 40 s, exceeds the time limit. */
async function waitForSpace(site: Site, prepare: WaitingCopy): Promise<void> {
  const [member, flags] = await prepare(site);
  await site.leaveFree(copyBytes);
  const from = member.log().length;
  member.start(flags);

  const freeFigures = () =>
    new Set(
      member
        .log()
        .slice(from)
        .match(/[\d.]+ MB are free/g),
    );
  await eventually("the copy has failed", () => freeFigures().size === 1);
  await eventually("the copy has been removed", () => site.freeBytes > copyBytes - 6 * MiB);

  const other = join(site.mountPoint, "other");
  truncateSync(other, statSync(other).size - 10 * MiB);
  await eventually("it has failed with more space", () => freeFigures().size >= 2);

  rmSync(other);
  await member.ready(30_000);
  assert.equal(await countKeys(member), keyCount);
}

const etcdBinary = async () => join(await etcdDir(), "etcd");
const reserveOf = ({ dataDir }: ClusterMember) => join(storesDirOf(dataDir), names.reserve);

async function start(members: readonly ClusterMember[], flags = flagsOf(members)): Promise<void> {
  for (const member of members) member.start(flags);
  for (const member of members) await member.ready();
}

async function load(member: ClusterMember): Promise<void> {
  const put = (key: string, bytes: number) => ({
    request_put: { key: btoa(key), value: btoa(key.padEnd(bytes)) },
  });
  for (let batch = 0; batch < batches; batch++) {
    const small = Array.from({ length: smallValuesPerBatch }, (_, at) => put(`k/${batch}/${at}`, 900));
    await member.post("kv/txn", { success: [...small, put(`k/${batch}`, 100_000)] });
  }
}

async function loadAndStop(member: ClusterMember): Promise<void> {
  await start([member]);
  await load(member);
  await member.stop();
}

async function countKeys(member: ClusterMember): Promise<number> {
  const range = { key: btoa("k"), range_end: btoa("l"), count_only: true };
  return Number((await member.post("kv/range", range))["count"] ?? 0);
}

/** Restarts `member`, and resolves with the shortage that it logs, or with undefined once it has all keys. */
async function serveOrReport(member: ClusterMember, flags: readonly string[]): Promise<string | undefined> {
  await member.kill();
  const from = member.log().length;
  member.start(flags);

  const reported = () => shortage.exec(member.log().slice(from))?.[0];
  const isReady = () => member.log().includes("ready to serve client requests", from);
  await eventually("the copy has ended", () => reported() !== undefined || isReady(), despiteErrors);

  // A member that has not caught up would hold this request.
  if (reported() === undefined)
    await eventually("it has all keys", async () => (await countKeys(member)) === keyCount, despiteErrors);
  return reported();
}

async function importEtcd(site: Site): ReturnType<Copy> {
  const member = await site.member("small", await etcdBinary());
  await loadAndStop(member);
  member.binary = site.binary;
  return () => serveOrReport(member, flagsOf([member]));
}

async function lackWalSpace(site: Site): Promise<void> {
  const member = await site.member("a", await etcdBinary());
  const flags = flagsOf([member], [`--wal-dir=${join(site.mountPoint, "wal")}`]);
  await start([member], flags);
  await member.postPut("k", "v");
  await member.stop();
  await site.leaveFree(1.5 * MiB);

  // A copy changes this time, even if it is removed again.
  const stores = storesDirOf(member.dataDir);
  mkdirSync(stores);
  const directory = openSync(stores, "r");
  try {
    futimesSync(directory, 0, 0);
    member.binary = site.binary;
    assert.match((await serveOrReport(member, flags)) ?? "", shortage);
    assert.equal(fstatSync(directory).mtimeMs, 0);
  } finally {
    closeSync(directory);
  }

  const problem = /^etclite_problem\w*\{.*kind="disk-full".*\} 1$/m;
  const metrics = async () => (await fetch(`${member.url}/metrics`)).text();
  await eventually("it reports a full disk", async () => problem.test(await metrics()), despiteErrors);
  await assert.rejects(member.postPut("k", "v"), /halted by a lack of disk space/);

  rmSync(join(site.mountPoint, "other"));
  await member.ready();
  assert.equal(await countKeys(member), 1);
}

const shortLog = ["--snapshot-count=10", "--snapshot-catchup-entries=2", "--max-wals=1"];

async function catchUp(site: Site, peerBinary: string): ReturnType<Copy> {
  const peers = [await site.member("a", peerBinary), await site.member("b", peerBinary)];
  const member = await site.member("small");
  const flags = flagsOf(site.members, shortLog);
  await start(site.members, flags);
  await member.stop();
  await load(peers[0]!);

  // A restart drops the entries that the leader keeps for a member that was active recently.
  for (const peer of peers) await peer.stop();
  await start(peers, flags);
  return () => serveOrReport(member, flags);
}

async function rejoin(site: Site): ReturnType<Copy> {
  for (const name of ["a", "b"]) await site.member(name);
  const member = await site.member("small");
  const flags = flagsOf(site.members, [...shortLog, "--initial-cluster-state=auto"]);
  await start(site.members, flags);
  await load(member);
  await member.stop();
  rmSync(reserveOf(member), { force: true });

  zeroHeader(databaseOf(member.dataDir));
  return () => serveOrReport(member, flags);
}

/** Resolves with the directory of a backup whose snapshot has all keys. */
async function backUp(site: Site, name = "source"): Promise<string> {
  const member = await site.member(name);
  await loadAndStop(member);

  const target = join(site.dir, "backup");
  await start([member], flagsOf([member], [`--backup-to=${target}`]));
  const hasBackup = /^etclite_backup_newest_timestamp_seconds [1-9]/m;
  const metrics = async () => (await fetch(`${member.url}/metrics`)).text();
  await eventually("the backup is complete", async () => hasBackup.test(await metrics()), despiteErrors);
  await member.stop();
  return target;
}

async function startWithReserve(site: Site): Promise<ClusterMember> {
  const member = await site.member("small");
  await start([member]);
  await eventually("the reserve file exists", () => existsSync(reserveOf(member)), despiteErrors);
  return member;
}

async function useReservedBlocks(site: Site): Promise<void> {
  await site.leaveFree(-MiB);
  const member = await site.member("small");
  await start([member]);
  for (let at = 0; at < 100; at++) await member.postPut(`k${at}`, "v".repeat(100_000));

  await member.stop();
  await start([member]);
  await member.postPut("k", "v");
  assert.equal(await countKeys(member), 101);
  assert.match(member.log(), /disk space is low.*"available-bytes":0,/);
}

async function exceedQuota(site: Site, disk: SmallDisk, isShared: boolean): Promise<void> {
  await mustExec("btrfs", ["quota", "enable", site.mountPoint]);
  await mustExec("btrfs", ["qgroup", "limit", "100M", site.mountPoint]);
  const member = await startWithReserve(site);
  if (isShared) await disk.fill(0);

  let written = 0;
  await assert.rejects(async () => {
    for (; ; written++) await member.postPut(`k${written}`, "v".repeat(written % 2 ? 900 : 30_000));
  }, /database space exceeded/);
  assert.ok((await countKeys(member)) >= written);

  // Another program takes what the member has released.
  await member.kill();
  if (isShared) await disk.fill(0);
  member.start(flagsOf([member]));
  await eventually("reads succeed", async () => (await countKeys(member)) >= written, despiteErrors);

  await mustExec("btrfs", ["qgroup", "limit", "200M", site.mountPoint]);
  await eventually("writes succeed", () => member.postPut("k", "v").then(() => true), despiteErrors);
}

async function lackInodes(site: Site): Promise<void> {
  const member = await startWithReserve(site);
  for (let left = statfsSync(site.mountPoint).ffree; left > 0; left--)
    writeFileSync(join(site.mountPoint, `file${left}`), "");

  await member.kill();
  await start([member]);
  await member.postPut("k", "a write that needs no new file");

  await assert.rejects(async () => {
    for (let at = 0; at < 500; at++) await member.postPut(`k${at}`, "v".repeat(100_000));
  }, /database space exceeded/);
  await eventually("the cause is logged", () => /disk is full.*no free inode/.test(member.log()));
}
