/** Tests that `member/snap/db` has a member's current data or none, and never keeps it from starting. */
import assert from "node:assert/strict";
import {
  copyFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster, type ClusterOptions } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import {
  corruptText,
  databaseOf,
  fillFile,
  flipBit,
  overwriteBytes,
  simulateReboot,
} from "../../framework/corrupt-files.ts";
import { exec } from "../../framework/exec.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-stop-snapshot-"));
after(() => rmSync(root, { recursive: true, force: true }));

const options = { timeout: 180_000 };
const isRoot = process.platform === "linux" && process.getuid?.() === 0;
const newDir = () => mkdtempSync(join(root, "dir-"));
const dbOf = ({ dataDir }: ClusterMember) => join(dataDir, "member", "snap", "db");

function etclite(...args: string[]) {
  const { binary, leadingArgs = [] } = sourceCommand();
  return exec(binary, [...leadingArgs, ...args]);
}

/** Returns the number of keys in a snapshot, or the error of `snapshot status`. */
async function keysIn(path: string) {
  const { status, stdout, stderr } = await etclite("utl", "snapshot", "status", path, "-w", "json");
  return status === 0 ? JSON.parse(stdout).totalKey : stderr;
}

/** The files that were moved from `member/snap/db`. */
function movedAside(member: ClusterMember) {
  const snap = dirname(dbOf(member));
  const quarantines = readdirSync(snap).filter((name) => name.startsWith("lost-"));
  return quarantines.sort().map((name) => join(snap, name, "db"));
}

/** A single member that has one key, and has stopped cleanly. */
async function stoppedMember(more: Partial<ClusterOptions> = {}) {
  const cluster = await Cluster.start({ dir: newDir(), size: 1, ...more });
  const member = cluster.members[0]!;
  await member.postPut("color", "ultramarine");
  await member.stop();

  const start = async () => {
    await cluster.startAll();
    assert.equal(await member.client.get("color"), "ultramarine");
  };
  return { cluster, member, start, [Symbol.asyncDispose]: () => cluster.close() };
}

describe("a copy of member/snap/db", { skip: process.platform === "win32" && "needs SIGTERM" }, () => {
  it("restores the keys of a stopped member, and has none once that runs again", options, async () => {
    await using stopped = await stoppedMember();
    const copy = join(newDir(), "copy.db");
    copyFileSync(dbOf(stopped.member), copy);

    await using restored = await Cluster.create({ dir: newDir(), size: 1 });
    const { name, dataDir, peerUrl, client } = restored.members[0]!;
    const identity = [`--name=${name}`, `--initial-cluster=${name}=${peerUrl}`];
    const flags = [`--data-dir=${dataDir}`, `--initial-advertise-peer-urls=${peerUrl}`, ...identity];
    const restore = await etclite("utl", "snapshot", "restore", copy, ...flags);
    assert.equal(restore.status, 0, restore.stderr);
    await restored.startAll();
    assert.equal(await client.get("color"), "ultramarine");

    const ofCopy = await etclite("utl", "hashkv", copy);
    const ofDir = await etclite("utl", "hashkv", stopped.member.dataDir);
    assert.match(ofCopy.stdout, /^\d+, 2, -1\n$/);
    assert.equal(ofCopy.stdout, ofDir.stdout);

    await stopped.start();
    assert.match(await keysIn(dbOf(stopped.member)), /contains no data/);
    assert.deepEqual(movedAside(stopped.member), []);

    await stopped.member.postPut("shape", "round");
    await stopped.member.kill();
    assert.match(await keysIn(dbOf(stopped.member)), /contains no data/);
  });

  it("has every acknowledged write on each member, also without a quorum", options, async () => {
    await using cluster = await Cluster.start({ dir: newDir(), size: 3 });
    const [first, last] = [cluster.members[0]!, cluster.members[2]!];
    await first.postPut("color", "ultramarine");
    for (const { client } of cluster.members) assert.equal(await client.get("color"), "ultramarine");

    for (const member of cluster.members) await member.stop();
    for (const member of cluster.members) assert.equal(await keysIn(dbOf(member)), 1);

    await cluster.startMember(last);
    await eventually("the guard is back", () => statSync(dbOf(last)).size < 8192);
    await eventually("the member runs", () => last.log().split("starting etcd server").length === 3);
    await last.stop();
    assert.equal(await keysIn(dbOf(last)), 1);
  });

  it("is written after the last write to the database, which closes that", options, async () => {
    await using stopped = await stoppedMember();
    const { member } = stopped;
    const writtenAt = (path: string) => statSync(path, { bigint: true }).mtimeNs;

    assert.equal(await keysIn(dbOf(member)), 1);
    assert.ok(writtenAt(databaseOf(member.dataDir)) <= writtenAt(dbOf(member)));
  });

  it("is not attempted after a fatal error, with which the log must end", options, async () => {
    await using cluster = await Cluster.start({ dir: newDir(), size: 1 });
    const member = cluster.members[0]!;
    renameSync(member.dataDir, `${member.dataDir}.moved`);
    await member.client.put("color", "ultramarine").catch(() => {});

    assert.equal(await member.exited, 1);
    assert.doesNotMatch(member.log(), /snapshot of the stopped member/);
  });

  it("is rejected if it is corrupt or incomplete, even with --skip-hash-check", options, async () => {
    await using stopped = await stoppedMember();
    const faults = [
      (path: string) => corruptText(path, "ultramarine"),
      (path: string) => truncateSync(path, statSync(path).size - 32),
    ];

    for (const inject of faults) {
      const copy = join(newDir(), "copy.db");
      copyFileSync(dbOf(stopped.member), copy);
      inject(copy);

      const restore = ["snapshot", "restore", copy, "--skip-hash-check", `--data-dir=${newDir()}`];
      for (const args of [restore, ["snapshot", "status", copy], ["hashkv", copy]]) {
        const { status, stderr } = await etclite("utl", ...args);
        assert.equal(status, 1);
        assert.match(stderr, /is corrupt or incomplete/);
      }
    }
  });

  it("stops a start if it is all that a directory has, and names the restore", options, async () => {
    await using stopped = await stoppedMember();
    await using cluster = await Cluster.create({ dir: newDir(), size: 1 });
    const member = cluster.members[0]!;
    mkdirSync(dirname(dbOf(member)), { recursive: true });
    copyFileSync(dbOf(stopped.member), dbOf(member));

    await cluster.startMember(member);
    assert.equal(await member.exited, 1);
    assert.match(member.log(), /etclite utl snapshot restore \S+db --data-dir/);
    assert.equal(await keysIn(dbOf(member)), 1);
  });

  it("is reported by a running member, without failing `ctl status`", {
    ...options,
    skip:
      (process.platform !== "linux" || !(process.versions.bun || process.versions.deno)) && "needs inotify",
  }, async () => {
    await using cluster = await Cluster.start({ dir: newDir(), size: 3 });
    const [copied, other] = [cluster.members[0]!, cluster.members[1]!];
    const status = () => etclite("ctl", "status", "--wait=1m", `--endpoints=${other.url}`);

    cpSync(other.dataDir, join(newDir(), "whole"), { recursive: true });
    copyFileSync(dbOf(copied), join(newDir(), "copy.db"));
    await eventually("the copy is logged", () => copied.log().includes("member/snap/db was read"), {
      timeoutMs: 90_000,
    });

    const report = await status();
    assert.equal(report.status, 0, report.stderr);
    assert.match(report.stdout, /Notice: n1: its member\/snap\/db was read/);
    assert.doesNotMatch(report.stdout, /Notice: n2/);
  });
});

describe("a start beside a snapshot", { skip: process.platform === "win32" && "needs SIGTERM" }, () => {
  it("keeps a file that may be a backup, and serves its own data", options, async () => {
    await using stopped = await stoppedMember();
    const { member, start } = stopped;
    const earlier = readFileSync(dbOf(member));
    const faults = {
      "an earlier snapshot": (path: string) => writeFileSync(path, earlier),
      "a zeroed header": (path: string) => overwriteBytes(path, 0, new Uint8Array(4096)),
      "a zeroed file": (path: string) => fillFile(path, 0),
      "a flipped bit in the title": (path: string) => flipBit(path, 3),
      "a part of a database": (path: string) => writeFileSync(path, earlier.subarray(1536, 1536 + 8192)),
    };

    await start();
    for (const [name, inject] of Object.entries(faults)) {
      await member.stop();
      inject(dbOf(member));
      const content = readFileSync(dbOf(member));

      await start();
      assert.ok(readFileSync(movedAside(member).at(-1)!).equals(content), name);
      assert.match(readFileSync(dbOf(member), "latin1"), /^This is an etclite data directory/, name);
    }
    assert.equal(movedAside(member).length, Object.keys(faults).length);
  });

  it("keeps the snapshot of another member with the same ID and index", options, async () => {
    await using stopped = await stoppedMember();
    const { cluster, member } = stopped;
    const others = readFileSync(dbOf(member));

    rmSync(member.dataDir, { recursive: true });
    await cluster.startAll();
    await member.postPut("shape", "round");
    await member.stop();
    writeFileSync(dbOf(member), others);

    await cluster.startAll();
    assert.equal(await member.client.get("shape"), "round");
    assert.ok(readFileSync(movedAside(member)[0]!).equals(others));
  });

  it("keeps it if the database has become corrupt", options, async () => {
    await using stopped = await stoppedMember({ settings: { recovery: "manual" } });
    const { cluster, member } = stopped;
    await simulateReboot(databaseOf(member.dataDir));
    corruptText(databaseOf(member.dataDir), "ultramarine");

    await cluster.startMember(member);
    await eventually("the snapshot is moved", () =>
      member.log().includes("kept the snapshot of the last stop"),
    );
    assert.equal(await keysIn(movedAside(member)[0]!), 1);
  });

  it("deletes the incomplete one of a stop that was killed", options, async () => {
    await using stopped = await stoppedMember();
    const incomplete = join(dirname(dbOf(stopped.member)), "etclite", "snapshot.tmp");
    copyFileSync(dbOf(stopped.member), incomplete);

    await stopped.start();
    assert.ok(!existsSync(incomplete));
  });

  it("reports a snapshot that it cannot replace", options, async () => {
    await using stopped = await stoppedMember();
    // The guard is written under this name first.
    mkdirSync(`${dbOf(stopped.member)}.notice`);

    await stopped.start();
    const { status, stdout } = await etclite("ctl", "status", `--endpoints=${stopped.member.url}`);
    assert.equal(status, 1);
    assert.match(stdout, /could not replace member\/snap\/db, so a copy may have old data/);
  });

  it("leaves no old data there on a full disk", { ...options, skip: !isRoot && "needs root" }, async () => {
    await using stopped = await stoppedMember({ diskBytes: 64 * 1024 * 1024 });
    const { member } = stopped;
    await stopped.start();
    await eventually("the reserve exists", () =>
      existsSync(join(dirname(dbOf(member)), "etclite", "reserve")),
    );
    await member.stop();
    assert.equal(await keysIn(dbOf(member)), 1);
    await member.disk!.fill(0);

    await stopped.cluster.startMember(member);
    await eventually("the member serves", () => member.client.get("color").then(Boolean, () => false));
    assert.ok(statSync(dbOf(member)).size < 8192);
  });
});

describe("an offline command", { skip: process.platform === "win32" && "needs SIGTERM" }, () => {
  it("keeps the snapshot if it only reads, and removes it if it writes", options, async () => {
    await using stopped = await stoppedMember();
    const { member } = stopped;

    assert.equal((await etclite("utl", "check", `--data-dir=${member.dataDir}`)).status, 0);
    assert.equal(await keysIn(dbOf(member)), 1);

    assert.equal((await etclite("utl", "defrag", `--data-dir=${member.dataDir}`)).status, 0);
    assert.match(await keysIn(dbOf(member)), /contains no data/);
    assert.deepEqual(movedAside(member), []);
  });

  it("moves the snapshot aside in a restore in place", options, async () => {
    await using stopped = await stoppedMember();
    const { member } = stopped;
    // A linked directory cannot be replaced as a whole.
    const [snap, linked] = [dirname(dbOf(member)), join(newDir(), "snap")];
    renameSync(snap, linked);
    symlinkSync(linked, snap);

    const backup = newDir();
    await stopped.cluster.startMember(member, "new", { "backup-to": backup });
    const hasBackup = async () =>
      /revisions/.test((await etclite("utl", "backups", `--from=${backup}`)).stdout);
    await eventually("the backup has a recovery point", hasBackup);
    await member.stop();

    const restore = await etclite(
      "utl",
      "restore",
      "--replace",
      `--from=${backup}`,
      `--data-dir=${member.dataDir}`,
    );
    assert.equal(restore.status, 0, restore.stderr);
    assert.match(await keysIn(dbOf(member)), /contains no data/);
    assert.equal(await keysIn(movedAside(member).find(existsSync)!), 1);
  });

  it(
    "keeps the snapshot with the old database in a repair, and only that of the last one",
    options,
    async () => {
      await using stopped = await stoppedMember();
      const { member } = stopped;
      corruptText(databaseOf(member.dataDir), "ultramarine");

      for (let round = 0; round < 2; round++) {
        const repair = await etclite("utl", "repair", `--data-dir=${member.dataDir}`, "-w=json");
        assert.equal(repair.status, 0, repair.stderr);
        assert.match(await keysIn(dbOf(member)), /contains no data/);

        const kept = globSync(join(member.dataDir, "**", "lost-*", "db"));
        assert.deepEqual(kept, [join(JSON.parse(repair.stdout).quarantine, "db")]);
        assert.equal(await keysIn(kept[0]!), 1);
        assert.deepEqual(movedAside(member), []);

        await stopped.start();
        await member.stop();
      }
    },
  );
});
