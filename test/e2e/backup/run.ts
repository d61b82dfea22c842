/**
 * `npm run suite -- backup`: runs continuous backups while clients write, members are killed and the backup
 * target fails. Meanwhile it restores random recovery points and compares them with a watch's history.
 * Finally it kills all members at once and restores the cluster.
 */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { mustExec } from "../../framework/exec.ts";
import { Random, seedFrom } from "../../framework/random.ts";
import { Report, skip } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { checkAutomaticRestore } from "./automatic-restore.ts";
import { checkEncryption } from "./encryption.ts";
import { type FaultyTarget, openFaultyTarget, type TargetKind, targetKinds } from "./faulty-targets.ts";
import { History } from "./history.ts";
import { checkLargeUpload } from "./large-upload.ts";
import { Nemesis } from "./nemesis.ts";
import { checkRcloneMount } from "./rclone.ts";
import { listBackups, Restores } from "./restores.ts";
import { restrictedBucket, restrictedDir } from "./restricted-targets.ts";
import { checkClientSettings, checkLocalStack, checkServer } from "./s3-checks.ts";
import { checkScale } from "./scale.ts";
import { Writers } from "./writers.ts";

const parts = [
  ...["folder", "disk", "s3", "localstack", "s3-settings", "rclone"],
  ...["encryption", "large-upload", "scale", "auto-dir", "auto-s3"],
];
const { options, binary, dir } = setUpSuite(
  "backup",
  {
    members: { type: "string", default: "3" },
    only: { type: "string" },
    run: { type: "string" },
    files: { type: "string", default: "120000" },
    mebibytes: { type: "string", default: "1024" },
    restores: { type: "string", default: "20" },
    seed: { type: "string" },
    verbose: { type: "boolean", short: "v", default: false },
  },
  `  --members N     number of members (default 3)
  --only REGEX    the groups that match, of folder, disk and s3 (backup targets), localstack, s3-settings,
                  encryption, large-upload, scale, auto-dir and auto-s3 (automatic restore), rclone
  --run REGEX     only checks whose name matches
  --mebibytes N   the size of the store for "large-upload" (default 1024)
  --files N       the size of the backup for "scale" (default 120000; one year is 4380000)
  --restores N    recovery points to restore per target (default 20)
  --seed S        reproduces a run's random choices, but not its timing
  --verbose, -v   shows each step`,
);

const seed = seedFrom(options.seed);
const startedMs = performance.now();
const log = (line: string): void => {
  if (options.verbose) console.log(`${((performance.now() - startedMs) / 1000).toFixed(1)} s  ${line}`);
};
const restores = Number(options.restores);
/** `--backup-delay`, the maximum backup lag. The test allows twice this, because it keeps the host busy. */
const delayMs = 2_000;
const report = new Report({ filter: options.run === undefined ? undefined : new RegExp(options.run) });
console.log(`seed ${seed}`);
const selected = select(parts, options.only);
if (selected.includes("localstack")) await checkLocalStack(report, binary, join(dir, "localstack"));
if (selected.includes("s3-settings")) await checkClientSettings(report, binary, join(dir, "s3-settings"));
if (selected.includes("encryption")) await checkEncryption(report, binary, join(dir, "encryption"));
if (selected.includes("rclone")) {
  const check = () => checkRcloneMount(binary, join(dir, "rclone"));
  await report.check(
    "a backup to `rclone mount` continues after a restart, and passes a drill",
    check,
    300_000,
  );
}
if (selected.includes("large-upload")) {
  const check = () =>
    process.platform === "linux"
      ? checkLargeUpload(binary, join(dir, "large-upload"), Number(options.mebibytes))
      : skip("needs Linux");
  await report.check(`encrypting ${options.mebibytes} MiB needs little memory`, check, 1_800_000);
}
if (selected.includes("scale")) {
  const size = { files: Number(options.files), timelineFiles: 4096 };
  const check = () =>
    process.platform === "linux"
      ? checkScale({ binary, dir: join(dir, "scale"), ...size })
      : skip("needs Linux");
  await report.check(`uploads, retention and restore work beside ${size.files} files`, check, 7_200_000);
}
if (selected.includes("auto-dir")) {
  const target = (name: string) => restrictedDir(join(dir, "auto-dir", name));
  await checkAutomaticRestore(report, binary, join(dir, "auto-dir"), "a directory", target);
}
if (selected.includes("auto-s3")) {
  const bucket = await restrictedBucket(join(dir, "auto-seaweedfs"));
  await checkAutomaticRestore(report, binary, join(dir, "auto-s3"), "S3", bucket.target);
  await bucket.close();
}
for (const kind of selected.filter((name) => name in targetKinds) as TargetKind[]) {
  const name = `${restores} random recovery points are restored from ${targetKinds[kind]}`;
  if (kind === "disk" && process.getuid?.() !== 0) {
    await report.check(name, () => skip("only root can mount a disk"));
    continue;
  }
  const target = await openFaultyTarget(kind, join(dir, kind));
  if (kind === "s3") await checkServer(report, "SeaweedFS", binary, join(dir, "seaweedfs"), target.name);
  await report.check(name, () => checkTarget(kind, target), 300_000 + restores * 20_000);
  await target.close();
}
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();

async function checkTarget(kind: TargetKind, target: FaultyTarget): Promise<void> {
  const random = new Random(seed);
  const settings = {
    "backup-to": target.name,
    "backup-delay": `${delayMs}ms`,
    // Short, so that restores start from different snapshots.
    "backup-snapshot-interval": "20s",
  };
  const cluster = await Cluster.start({
    binary,
    dir: join(dir, `${kind}-members`),
    size: Number(options.members),
    settings,
  });
  const history = new History(cluster.urls);
  const writers = new Writers(cluster.urls, random.fork());
  // Wait for entries first: a member killed before uploading any leaves a snapshot that no other member can
  // continue from.
  const hasEntries = async () => {
    const latest = (await listBackups(binary, target.name)).chains.at(-1);
    return latest !== undefined && latest.to.revision > latest.from.revision;
  };
  await eventually("there is a backup", hasEntries, { intervalMs: 500 });

  const nemesis = new Nemesis(cluster, target, random.fork(), log);
  const run = new Restores({
    binary,
    dir,
    target: target.name,
    history,
    writers,
    random: random.fork(),
  });
  for (let i = 1; i <= restores; i++) {
    await delay(random.between(0, 2_000));
    await nemesis.withTarget(() => run.one());
    log(`restore ${i}`);
  }
  await nemesis.stop();
  await writers.stop();
  const latest = Math.max(...writers.writes.map(({ revision }) => revision));

  let backups = await listBackups(binary, target.name);
  const isComplete = async () => {
    backups = await listBackups(binary, target.name);
    // A snapshot may arrive before the entries that precede it.
    const { from, to } = backups.chains.at(-1)!;
    return to.revision >= latest && to.revision > from.revision;
  };
  await eventually("everything is in the backup", isComplete, { intervalMs: 500 });
  const { stderr } = await mustExec(binary, ["utl", "drill", "--from", target.name, "--all"]);
  assert.match(stderr, /^All \d+ files are intact\.$/m);
  assert.equal(backups.chains.length, 1, "the backup has a gap");
  const counts = Object.entries(nemesis.counts).map(([what, count]) => `${count} ${what}`);
  console.log(
    `     ${counts.join(", ")}; ${latest} revisions in ${backups.timelines.length} timelines; ` +
      `restores by time lagged by at most ${run.lagMsMax} ms`,
  );
  assert.ok(run.lagMsMax < 10_000);
  history.close();
  const lostMs = await killAllMembers(cluster, target, random.fork());
  console.log(`     killing all members at once lost the last ${lostMs} ms of writes`);
  assert.ok(lostMs <= 2 * delayMs);
  await restoreCluster(cluster, target);
  await cluster.close();
}

/**
 * Kills all members at once. Returns the age in milliseconds of the oldest acknowledged write missing from
 * the backup.
 */
async function killAllMembers(cluster: Cluster, target: FaultyTarget, random: Random): Promise<number> {
  const writers = new Writers(cluster.urls, random);
  await delay(5 * delayMs);
  const endMs = Date.now();
  await Promise.all(cluster.members.map((member) => member.kill()));
  await writers.stop();
  const { chains } = await listBackups(binary, target.name);
  const latest = Math.max(...chains.map(({ to }) => to.revision));
  const lost = writers.writes.filter(({ revision }) => revision > latest);
  return Math.max(0, ...lost.map((write) => endMs - write.endMs));
}

/**
 * Follows the documented cluster recovery procedure: runs the same restore for each member, then starts them.
 */
async function restoreCluster(cluster: Cluster, target: FaultyTarget): Promise<void> {
  for (const { name, peerUrl, dataDir } of cluster.members) {
    rmSync(dataDir, { recursive: true });
    const memberArgs = ["--name", name, "--initial-advertise-peer-urls", peerUrl];
    const args = ["--from", target.name, "--data-dir", dataDir, "--initial-cluster", cluster.initialCluster];
    await mustExec(binary, ["utl", "restore", ...args, ...memberArgs]);
  }
  // Before the start: the restored cluster adds its own revisions to the backup.
  const latest = Math.max(...(await listBackups(binary, target.name)).chains.map(({ to }) => to.revision));
  await Promise.all(cluster.members.map((member) => cluster.startMember(member)));
  await cluster.ready();
  const revisions = await Promise.all(
    cluster.members.map(async ({ client }) => (await client.status()).revision),
  );
  assert.ok(revisions.every((revision) => revision >= latest + 1_000_000_000));
  const hashes = await Promise.all(
    cluster.members.map(({ client }) => client.hashKv(Math.min(...revisions))),
  );
  assert.equal(new Set(hashes).size, 1, "the members' data differs");
}
