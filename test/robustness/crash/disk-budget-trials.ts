/**
 * Runs members on small ext4 loop devices, and checks the formula for disk space in
 * docs/reference/limits.md. Requires root on Linux.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, statfsSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { databaseIn } from "../../../src/datadir/etcd-guard-file.ts";
import { memberDirOf } from "../../../src/datadir/layout.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { flagsOf, leaderOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { SmallDisk } from "../../framework/cluster/small-disk.ts";
import { mustExec } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";

const MiB = 1024 * 1024;
/**
 * The formula: the free space that a member with a database of `bytes` needs. The keys have about 10 bytes.
 */
const spaceFor = (bytes: number, copies: 1 | 2, keys: number) =>
  1.25 * bytes + Math.max(4 * (10 + 32) * keys, (copies - 1) * bytes) + 8 * MiB;

interface Host {
  readonly member: ClusterMember;
  readonly disk: SmallDisk;
}

/** A data set, and the bytes of values with which it is overwritten. */
interface Load {
  readonly keys: number;
  readonly valueBytes: number;
  readonly writtenBytes: number;
  /** Sends transactions whose compare fails. They fill the WAL, but not the database. */
  readonly changesNothing?: boolean;
}

/** Databases of about 3 MB, including their history. */
const largeValues: Load = { keys: 36, valueBytes: 50_000, writtenBytes: 50 * MiB };
const smallValues: Load = { keys: 5_000, valueBytes: 250, writtenBytes: 20 * MiB };

export async function diskBudgetTrials(
  report: Report,
  options: { binary: string; dir: string },
): Promise<void> {
  let count = 0;
  const trial = (name: string, deviceMiB: readonly number[], run: (hosts: Host[]) => Promise<void>) =>
    report.check(
      name,
      () => onDevices(options.binary, join(options.dir, `budget${count++}`), deviceMiB, run),
      300_000,
    );
  const alone = (load: Load) => async (hosts: Host[]) => {
    await start(hosts);
    await overwrite(hosts[0]!, load);
  };
  for (const size of [16, 32, 100]) {
    const load = { ...largeValues, writtenBytes: Math.max(50, 1.5 * size) * MiB };
    await trial(`a 3 MB database runs on ${size} MiB`, [size], alone(load));
  }
  await trial("a 3 MB database of small values runs on 16 MiB", [16], alone(smallValues));
  await trial(
    "writes that change nothing do not fill 16 MiB",
    [16],
    alone({ ...largeValues, changesNothing: true }),
  );
  await trial(
    "a 3 MB database runs on the documented space if other files take the rest of a large disk",
    [600],
    async (hosts) => {
      await hosts[0]!.disk.fill(spaceFor(3e6, 1, smallValues.keys));
      await alone(smallValues)(hosts);
    },
  );
  await trial("an unreachable backup target does not fill 16 MiB", [16], async (hosts) => {
    const env = {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${await freePort()}`,
      AWS_ACCESS_KEY_ID: "a",
      AWS_SECRET_ACCESS_KEY: "b",
    };
    hosts[0]!.member.start(flagsFor(hosts, ["--backup-to=s3://bucket/etcd", "--recovery=off"]), env);
    await hosts[0]!.member.ready();
    await overwrite(hosts[0]!, largeValues);
  });
  await trial("a working backup has no gap on 16 MiB", [16], async (hosts) => {
    const { member } = hosts[0]!;
    await start(hosts, [`--backup-to=${member.dataDir}-backup`]);
    const hasBackup = /^etclite_backup_newest_timestamp_seconds [1-9]/m;
    await eventually(
      "the backup has started",
      async () => hasBackup.test(await get(member, "metrics")),
      despiteErrors,
    );
    await overwrite(hosts[0]!, smallValues);
    assert.equal(logged(member, /may have a gap/), 0);
  });
  await trial("a cluster with a member down runs on 16 MiB", [16, 16, 16], (hosts) =>
    outage(hosts, largeValues),
  );
  await trial("a member on 16 MiB takes a long backlog from larger disks", [600, 600, 16], (hosts) =>
    outage(hosts, largeValues),
  );
  await trial("a single member reaches its quota on the documented space", [110], fillQuota);
  await trial("a leader on 16 MiB takes a burst through its followers", [16, 600, 600], forwardBurst);
  await trial("defragmentation does not write back a page that was read wrongly", [32], misreadPage);
  for (const valueBytes of [200, 2_100]) {
    await trial(
      `a member installs a snapshot on the documented space (${valueBytes}-byte values)`,
      [200, 200, 110],
      (hosts) => installSnapshot(hosts, valueBytes),
    );
  }
}

async function onDevices(
  binary: string,
  dir: string,
  deviceMiB: readonly number[],
  run: (hosts: Host[]) => Promise<void>,
): Promise<void> {
  const hosts: Host[] = [];
  try {
    for (const [i, size] of deviceMiB.entries()) {
      const member = await ClusterMember.create(`m${i}`, { dir, binary });
      hosts.push({ member, disk: await SmallDisk.mount(member.dataDir, size * MiB, "ext4") });
    }
    await run(hosts);
    // A member logs this whenever it rejects writes, whether or not a client was writing through it.
    for (const { member } of hosts) assert.equal(logged(member, /disk is full/), 0, member.name);
  } finally {
    for (const { member, disk } of hosts) {
      await member.kill();
      await disk.discard();
    }
  }
}

const flagsFor = (hosts: readonly Host[], flags: readonly string[] = []) =>
  flagsOf(
    hosts.map(({ member }) => member),
    ["--election-timeout=3000", ...flags],
  );

async function start(hosts: readonly Host[], flags: readonly string[] = []): Promise<void> {
  for (const { member } of hosts) member.start(flagsFor(hosts, flags));
  await Promise.all(hosts.map(({ member }) => member.ready()));
}

const logged = (member: ClusterMember, pattern: RegExp): number =>
  member
    .log()
    .split("\n")
    .filter((line) => pattern.test(line)).length;

const get = async (member: ClusterMember, path: string) => (await fetch(`${member.url}/${path}`)).text();

function freeBytes({ member }: Host): number {
  const { bavail, bsize } = statfsSync(member.dataDir);
  return bavail * bsize;
}

async function databaseBytes({ member }: Host): Promise<number> {
  return Number((await member.post("maintenance/status"))["dbSize"]);
}

/**
 * Writes the keys in scattered order from four clients, and compacts whenever the history has half of their
 * size.
 */
async function overwrite(
  host: Host,
  { keys, valueBytes, writtenBytes, changesNothing }: Load,
): Promise<void> {
  const { member } = host;
  const perTxn = Math.min(128, Math.ceil(30_000 / valueBytes));
  const value = randomBytes(valueBytes).toString("base64");
  const compare = changesNothing ? [{ key: btoa("absent"), target: "VERSION", version: 1 }] : [];
  let [puts, compactAt, revision, leastFree] = [0, keys / 2, 0, Number.POSITIVE_INFINITY];
  const put = () => ({ request_put: { key: btoa(`key/${(puts++ * 7919) % keys}`), value } });
  const client = async () => {
    while (puts < compactAt && puts * valueBytes < writtenBytes) {
      const success = Array.from({ length: perTxn }, put);
      const { header } = await member.post<{ header: { revision: string } }>("kv/txn", { compare, success });
      revision = Math.max(revision, Number(header.revision));
      leastFree = Math.min(leastFree, freeBytes(host));
    }
  };
  for (; puts * valueBytes < writtenBytes; compactAt = puts + keys / 2) {
    await Promise.all([client(), client(), client(), client()]);
    if (!changesNothing) await member.post("kv/compaction", { revision, physical: true });
  }
  console.log(`  database ${await databaseBytes(host)} bytes; at least ${leastFree} bytes stayed free`);
}

/** Resolves when `host` has the same data as `peer`. */
async function caughtUp(host: Host, peer: Host): Promise<void> {
  await host.member.ready();
  const hash = async ({ member }: Host) => (await member.post("maintenance/hashkv"))["hash"];
  await eventually("the hashes agree", async () => (await hash(host)) === (await hash(peer)), despiteErrors);
}

/** Stops the last member, writes `load`, and starts that member again. */
async function outage(hosts: readonly Host[], load: Load): Promise<void> {
  const [first, last] = [hosts[0]!, hosts.at(-1)!];
  await start(hosts);
  await overwrite(first, { ...load, writtenBytes: 5 * MiB });
  await last.member.stop();
  await overwrite(first, load);
  last.member.start(flagsFor(hosts));
  await caughtUp(last, first);
}

async function forwardBurst(hosts: readonly Host[]): Promise<void> {
  await start(hosts);
  const members = hosts.map(({ member }) => member);
  const { header } = await members[0]!.post<{ header: { member_id: string } }>("maintenance/status");
  await (await leaderOf(members)).post("maintenance/transfer-leadership", { targetID: header.member_id });
  const compare = [{ key: btoa("absent"), target: "VERSION", version: 1 }];
  const success = [{ request_put: { key: btoa("key"), value: randomBytes(300_000).toString("base64") } }];
  const client = async (_: unknown, at: number) => {
    for (let i = 0; i < 3; i++) await members[1 + (at % 2)]!.post("kv/txn", { compare, success });
  };
  await Promise.all(Array.from({ length: 64 }, client));
}

/** The kernel caches a wrong byte of a value, as after a bad read, while the device holds the right one. */
async function misreadPage(hosts: readonly Host[]): Promise<void> {
  const { member } = hosts[0]!;
  const [image, database] = [
    `${member.dataDir}.img`,
    join(member.dataDir, "member", "snap", "etclite", "store", "store.db"),
  ];
  const dropCache = () => mustExec("dd", [`if=${database}`, "iflag=nocache", "count=0"]);
  const setOnDevice = (from: string, to: string) =>
    writeFileSync(image, readFileSync(image, "latin1").replaceAll(from, to), {
      encoding: "latin1",
      flag: "r+",
    });
  await start(hosts);
  // The compacted version leaves unused bytes in the page, so defragmentation rewrites it.
  for (const value of ["first value", "second value"]) await member.postPut("key", value);
  await member.post("kv/compaction", { revision: 3, physical: true });
  await member.stop();
  setOnDevice("second value", "second vAlue");
  await dropCache();
  assert.match(readFileSync(database, "latin1"), /second vAlue/);
  setOnDevice("second vAlue", "second value");
  await start(hosts);
  await eventually(
    "it is defragmented",
    () => member.post("maintenance/defragment").then(() => true),
    despiteErrors,
  );
  await member.stop();
  await dropCache();
  assert.doesNotMatch(readFileSync(database, "latin1"), /second vAlue|first value/);
}

async function fillQuota(hosts: readonly Host[]): Promise<void> {
  const [host, quotaBytes] = [hosts[0]!, 40 * MiB];
  await host.disk.fill(spaceFor(quotaBytes, 1, quotaBytes / 330));
  await start(hosts, [`--quota-backend-bytes=${quotaBytes}`]);
  await assert.rejects(
    overwrite(host, { keys: 1e6, valueBytes: 250, writtenBytes: 2 * quotaBytes }),
    /space exceeded/,
  );
  console.log(`  database ${await databaseBytes(host)} bytes; ${freeBytes(host)} bytes are free`);
}

/** The member first lacks the space, and then has what the formula specifies. */
async function installSnapshot(hosts: readonly Host[], valueBytes: number): Promise<void> {
  const [first, last] = [hosts[0]!, hosts.at(-1)!];
  const flags = ["--snapshot-count=10", "--snapshot-catchup-entries=2", "--max-wals=1"];
  const emptyBytes = freeBytes(last);
  await start(hosts, flags);
  const keys = Math.floor(25e6 / (valueBytes + 100));
  await overwrite(first, { keys, valueBytes, writtenBytes: keys * valueBytes });
  await caughtUp(last, first);
  await last.member.stop();
  // The next start would free the snapshot of the stop, and so have more space than the trial gives it.
  truncateSync(databaseIn(memberDirOf(last.member.dataDir)));
  await overwrite(first, { ...largeValues, writtenBytes: 20 * MiB, changesNothing: true });
  await first.member.postPut("missed", "1");
  // A restart drops the entries that the leader keeps in memory for a member that was active recently.
  for (const { member } of hosts.slice(0, -1)) await member.stop();
  for (const { member } of hosts.slice(0, -1)) member.start(flagsFor(hosts, flags));
  await first.member.ready();
  const bytes = await databaseBytes(first);
  const usedBytes = emptyBytes - freeBytes(last);

  await last.disk.fill(bytes / 3);
  const metricsPort = await freePort();
  last.member.start(flagsFor(hosts, [...flags, `--listen-metrics-urls=http://127.0.0.1:${metricsPort}`]));
  const leader = await leaderOf(hosts.slice(0, -1).map(({ member }) => member));
  const attempts = () => logged(leader, /failed to send database snapshot.*not enough disk space/);
  await eventually("the snapshot has been rejected three times", () => attempts() >= 3, despiteErrors);
  const onMetricsPort = async (path: string) => (await httpGet(metricsPort, path)).body;
  assert.match(await onMetricsPort("/readyz"), /not enough disk space for the leader's snapshot/);
  assert.match(await onMetricsPort("/metrics"), /^etclite_snapshot_missing_disk_bytes [1-9]/m);
  assert.equal(logged(last.member, /cannot catch up with the leader/), 1);
  assert.equal(logged(last.member, /"peer","msg":"receiving database snapshot/), 1);
  await assert.rejects(httpGet(last.member.clientPort, "/livez"), { code: "ECONNREFUSED" });

  await last.disk.free(spaceFor(bytes, 2, keys) - usedBytes - Math.floor(bytes / 3));
  await caughtUp(last, first);
  assert.match(await get(last.member, "metrics"), /^etclite_snapshot_missing_disk_bytes 0$/m);
  assert.equal(logged(leader, /"sent database snapshot"/), 1);
}
