/** Tests members and the backup commands against the quirks of hosted buckets. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { useBucket } from "../../../src/backup/testing/aws-environment.ts";
import { deniedReads, providers, slowDown, versioning } from "../../../src/backup/testing/providers.ts";
import { errorResponse, type SmallS3 } from "../../../src/backup/testing/small-s3.ts";
import { runUtl } from "../../../src/cmd/etcdutl/main.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { exec } from "../../framework/exec.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { keysOf, MemberWithBackup, utl } from "../recovery/member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-providers-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 180_000 };

const urlOf = (s3: SmallS3) => `s3://${s3.bucket}/etcd`;

/** Starts the member, writes `keys` into entries files that follow a snapshot, and stops it. */
async function writeTo(s3: SmallS3, site: MemberWithBackup, ...keys: string[]): Promise<void> {
  await using etcd = await site.start({ backupTo: urlOf(s3) });
  const untilStored = (what: string, matches: (name: string) => boolean) =>
    eventually(what, () => [...s3.objects.keys()].some(matches), { timeoutMs: 120_000 });

  for (const key of keys) {
    const revision = await etcd.client.kv.put(key, "value");
    await untilStored("there is a snapshot", (name) => name.includes("/snapshot-"));
    await untilStored(
      `revision ${revision} is uploaded`,
      (name) => Number(name.split("-").at(-2)) === revision,
    );
  }
}

/** Resolves with a site whose keys "a" and "b" are in the bucket, with "b" in an entries file. */
async function backUpTo(s3: SmallS3) {
  const site = new MemberWithBackup(root);
  const backupTo = urlOf(s3);
  await writeTo(s3, site, "a", "b");

  const restore = () => utl("restore", "--from", backupTo, "--data-dir", join(site.dir, "restored"));
  return { site, backupTo, restore };
}

describe("a member with a backup in a bucket", () => {
  for (const [name, quirksOf] of Object.entries(providers)) {
    it(`restores itself after the loss of its disk, from ${name}`, slow, async () => {
      await using s3 = await useBucket(quirksOf(() => performance.now()));
      const { site, backupTo } = await backUpTo(s3);

      rmSync(site.dataDir, { recursive: true });
      await using restored = await site.start({ backupTo });
      assert.deepEqual(await keysOf(restored), ["a", "b"]);
    });
  }

  it("reports that the bucket keeps deleted files, and stays healthy", slow, async () => {
    await using s3 = await useBucket([versioning()]);
    const logged: string[] = [];
    await using etcd = await new MemberWithBackup(root).start({
      backupTo: `s3://${s3.bucket}/etcd`,
      backupSnapshotIntervalMs: 1000,
      backupKeep: 1,
      onLog: (record) => void logged.push(JSON.stringify(record)),
    });

    const warnings = () => logged.filter((line) => line.includes("NoncurrentVersionExpiration"));
    const isReported = async () => {
      await etcd.client.kv.put("key", "value");
      return warnings().length > 0;
    };
    await eventually("retention has deleted a file", isReported, { timeoutMs: 120_000, intervalMs: 200 });

    const { binary, leadingArgs = [] } = sourceCommand();
    const { status, stdout, stderr } = await exec(binary, [
      ...leadingArgs,
      "ctl",
      "--endpoints",
      etcd.endpoint,
      "status",
    ]);
    assert.equal(status, 0, stdout + stderr);
    assert.match(stdout, /^Notice: .* is versioned, .*NoncurrentVersionExpiration/m);
    assert.equal(warnings().length, 1);
  });
});

describe("a repair from a backup with an unreadable file", () => {
  const repair = ({ dataDir }: MemberWithBackup, backupTo: string) =>
    utl("repair", "--data-dir", dataDir, "--backup-to", backupTo);

  /** Denies the read of the latest entries file, and destroys the database. */
  function breakFiles(s3: SmallS3, site: MemberWithBackup): void {
    const last = [...s3.objects.keys()].findLast((key) => key.includes("/entries-"))!;
    s3.quirks = [deniedReads(new RegExp(last))];
    site.zeroDatabaseHeader();
  }

  /** The member's WAL starts after its first keys, so a repair needs the backup. */
  async function restoredSite(s3: SmallS3) {
    const { site, backupTo } = await backUpTo(s3);
    rmSync(site.dataDir, { recursive: true });
    await writeTo(s3, site, "c");
    return { site, backupTo };
  }

  it("takes an earlier recovery point if the WAL has the rest", slow, async () => {
    await using s3 = await useBucket();
    const { site, backupTo } = await restoredSite(s3);
    breakFiles(s3, site);

    await repair(site, backupTo);
    s3.quirks = [];
    await using etcd = await site.start({ backupTo });
    assert.deepEqual(await keysOf(etcd), ["a", "b", "c"]);
  });

  it("does not give up the writes that only that file has", slow, async () => {
    await using s3 = await useBucket();
    const { site, backupTo } = await restoredSite(s3);
    const rollBack = site.saveImage();
    await writeTo(s3, site, "d");
    rollBack();
    breakFiles(s3, site);

    await assert.rejects(repair(site, backupTo), /AccessDenied/);
    s3.quirks = [];
    await repair(site, backupTo);
    await using etcd = await site.start({ backupTo });
    assert.deepEqual(await keysOf(etcd), ["a", "b", "c", "d"]);
  });
});

describe("utl restore from a bucket", () => {
  it("waits while it is throttled", slow, async () => {
    await using s3 = await useBucket();
    const { restore } = await backUpTo(s3);

    process.env["AWS_MAX_ATTEMPTS"] = "1";
    s3.quirks = [slowDown(1, ({ key }) => key.includes("/entries-"))];
    assert.match(await restore(), /SlowDown.*trying again in 1 s\.\n.*Restored .*, revision 3 /s);
  });

  it("advises an earlier revision only if a file is lost", slow, async () => {
    await using s3 = await useBucket();
    const { backupTo, restore } = await backUpTo(s3);
    const last = [...s3.objects.keys()].findLast((key) => key.includes("/entries-"))!;
    process.env["AWS_MAX_ATTEMPTS"] = "1";

    for (const [status, code, isLost] of [
      [403, "AccessDenied", false],
      [403, "InvalidObjectState", false],
      [500, "InternalError", false],
      [404, "NoSuchKey", true],
    ] as const) {
      s3.fault = ({ key }) => (key === last ? errorResponse(status, code) : undefined);
      const { message } = await restore().then(assert.fail, (error: Error) => error);
      assert.match(message, new RegExp(code));
      assert.equal(message.includes("--to-revision"), isLost, message);
    }

    // Everything disappears during the restore, as in a share that is unmounted.
    s3.fault = ({ key, method }) =>
      key === last || method === "HEAD" ? errorResponse(404, "NoSuchKey") : undefined;
    await assert.rejects(restore(), /has disappeared during the restore: .* try again\n$/);

    s3.fault = () => undefined;
    s3.quirks = [deniedReads(/\//)];
    const lines: string[] = [];
    const output = { out: assert.fail, err: (text: string) => void lines.push(text) };
    assert.equal(await runUtl(["drill", "--all", "--from", backupTo], output), 1);
    const err = lines.join("");
    assert.match(err, /^Unreadable: .*timeline\.json.*^Unreadable: .*snapshot-/ms);
    assert.doesNotMatch(err, /Corrupt|missing/);
  });
});
