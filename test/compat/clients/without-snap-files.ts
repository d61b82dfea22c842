/**
 * Imports directories that etcd 3.7 has written, after deleting their `*.snap` files. etcd 3.7 does not read
 * those, and 3.8 does not write them.
 */
import assert from "node:assert/strict";
import { copyFileSync, cpSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { flagsOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { mustExec } from "../../framework/exec.ts";
import { tool } from "../../framework/tools.ts";
import type { MigrationSuite } from "./migration.ts";

type Create = (name: string, binary: string) => Promise<ClusterMember>;

const shortLog = ["--snapshot-count=10", "--snapshot-catchup-entries=2", "--max-wals=1"];
const keyCount = 40;

export async function snapFileChecks({ binary, dir, report }: MigrationSuite): Promise<void> {
  let count = 0;
  const check = (name: string, run: (create: Create) => Promise<void>) => {
    const members: ClusterMember[] = [];
    const ownDir = join(dir, `${count++}`);
    const create: Create = async (member, serverBinary) => {
      members.push(await ClusterMember.create(member, { dir: ownDir, binary: serverBinary }));
      return members.at(-1)!;
    };
    const killAll = () => Promise.all(members.map((member) => member.kill()));
    return report.check(`without .snap files, ${name}`, () => run(create).finally(killAll), 180_000);
  };

  await check("a member whose WAL was purged keeps its keys and its learner", (create) =>
    aged(binary, create),
  );
  for (const source of ["etcd", "etcd-3.6", "etcd-3.5"] as const) {
    await check(`a cluster that was restored from a snapshot of ${source} needs its quorum`, async (create) =>
      restored(binary, await create("source", await tool(source)), create),
    );
  }
  for (const isNew of [false, true]) {
    const member = isNew ? "a new member" : "a member";
    await check(`${member} completes the installation of a leader's snapshot`, (create) =>
      interrupted(binary, create, isNew),
    );
  }
}

const snapDirOf = ({ dataDir }: ClusterMember) => join(dataDir, "member", "snap");

function removeSnapFiles(member: ClusterMember): void {
  const names = readdirSync(snapDirOf(member)).filter((name) => name.endsWith(".snap"));
  assert.notEqual(names.length, 0);
  for (const name of names) rmSync(join(snapDirOf(member), name));
}

async function start(members: readonly ClusterMember[], flags: readonly string[]): Promise<void> {
  for (const member of members) member.start(flags);
  for (const member of members) await member.ready();
}

async function load(member: ClusterMember): Promise<void> {
  for (let at = 0; at < keyCount; at++) await member.postPut(`k${at}`, "v");
}

/** Reads the member's own data, which needs no leader. */
function hasAllKeys(member: ClusterMember): Promise<unknown> {
  const range = { key: btoa("k"), range_end: btoa("l"), count_only: true, serializable: true };
  const isComplete = async () => (await member.post("kv/range", range))["count"] === `${keyCount}`;
  return eventually(`${member.name} has all keys`, isComplete, despiteErrors);
}

async function aged(binary: string, create: Create): Promise<void> {
  const member = await create("aged", await tool("etcd"));
  const flags = flagsOf([member], shortLog);
  await start([member], flags);
  await member.post("cluster/member/add", { peerURLs: ["http://127.0.0.1:1"], isLearner: true });
  for (let at = 0; at < 64; at++) await member.postPut("large", "v".repeat(1_100_000));
  await load(member);
  const { members } = await member.post("cluster/member/list");

  // etcd purges its WAL every 30 s, and at a start.
  await member.stop();
  await start([member], flags);
  const hasFirstSegment = () =>
    readdirSync(join(member.dataDir, "member", "wal")).some((name) => name.startsWith("0".repeat(16)));
  await eventually("the WAL is purged", () => !hasFirstSegment());
  await member.kill();

  removeSnapFiles(member);
  member.binary = binary;
  await start([member], flags);
  await hasAllKeys(member);
  await member.postPut("after", "v");
  assert.deepEqual((await member.post("cluster/member/list"))["members"], members);
}

/** The first member gets the ID of the source's only voter, which the database still records as such. */
async function restored(binary: string, source: ClusterMember, create: Create): Promise<void> {
  await start([source], flagsOf([source]));
  await load(source);
  if (!source.binary!.endsWith("3.5")) {
    const hasVersion = async () => (await source.post("maintenance/status"))["storageVersion"] !== undefined;
    await eventually("the storage version is set", hasVersion);
  }
  const snapshot = `${source.dataDir}.db`;
  await mustExec(await tool("etcdctl"), [`--endpoints=${source.url}`, "snapshot", "save", snapshot]);
  await source.kill();
  rmSync(source.dataDir, { recursive: true });

  source.binary = binary;
  const members = [source, await create("b", binary), await create("c", binary)];
  const flags = flagsOf(members);
  for (const member of members) {
    const own = [`--name=${member.name}`, `--initial-advertise-peer-urls=${member.peerUrl}`];
    const restore = ["snapshot", "restore", snapshot, `--data-dir=${member.dataDir}`];
    await mustExec(await tool("etcdutl"), [...restore, ...own, ...flags]);
    removeSnapFiles(member);
  }

  // A sole voter would lead before its second campaign.
  const from = source.log().length;
  source.start(flags);
  const log = () => source.log().slice(from);
  const campaigns = () => log().match(/became pre-candidate/g)?.length ?? 0;
  await eventually("it has campaigned twice", () => campaigns() >= 2 || log().includes("became leader"));
  assert.doesNotMatch(log(), /became leader/);

  await start(members.slice(1), flags);
  await source.postPut("after", "v");
  for (const member of members) await hasAllKeys(member);
}

/**
 * Recreates the files of a crash just before etcd renames the received database. While the member is new, its
 * cluster has no version.
 */
async function interrupted(binary: string, create: Create, isNew: boolean): Promise<void> {
  const etcd = await tool("etcd");
  const peers = [await create("a", etcd), await create("b", etcd)];
  const member = await create("c", etcd);
  const flags = flagsOf([...peers, member], shortLog);
  const [database, oldDatabase] = [join(snapDirOf(member), "db"), `${member.dataDir}.db`];

  if (isNew) member.start(flags);
  else await start([...peers, member], flags);
  await eventually("it has bootstrapped", () => member.log().includes("serving peer traffic"));
  await member.kill();
  copyFileSync(database, oldDatabase);

  if (isNew) await start(peers, flags);
  await load(peers[0]!);
  const from = member.log().length;
  await start([member], flags);
  await hasAllKeys(member);
  for (const each of [member, ...peers]) await each.kill();

  const [, index] = /"applied incoming Raft snapshot","snapshot-index":(\d+)/.exec(member.log().slice(from))!;
  renameSync(database, join(snapDirOf(member), `${Number(index).toString(16).padStart(16, "0")}.snap.db`));
  renameSync(oldDatabase, database);
  removeSnapFiles(member);

  // etcd is the control. Neither has a peer to get the keys from.
  cpSync(member.dataDir, `${member.dataDir}.crashed`, { recursive: true });
  member.start(flags);
  await eventually("etcd has used the file", () => member.log().includes("Recovering from snapshot backend"));
  await member.kill();
  rmSync(member.dataDir, { recursive: true });
  renameSync(`${member.dataDir}.crashed`, member.dataDir);

  member.binary = binary;
  member.start(flags);
  await eventually("it is imported", () =>
    /"imported etcd data directory".*"versions":40,/.test(member.log()),
  );

  // With one peer, the quorum needs this member's vote.
  await start(peers.slice(0, 1), flags);
  await member.postPut("after", "v");
  await hasAllKeys(member);
}
