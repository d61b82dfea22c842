/** Tests that a real member's checks of its key file and its target reach the metrics. */
import assert from "node:assert/strict";
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { requireWritable } from "../../../src/backup/directory-target.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { MemberWithBackup, utl } from "../recovery/member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-backup-checks-"));
after(() => rmSync(root, { recursive: true, force: true }));

it("a member lists a problem while its key file is missing", { timeout: 180_000 }, async () => {
  const site = new MemberWithBackup(root);
  const backupKeyFile = join(site.dir, "key");
  writeFileSync(backupKeyFile, await utl("keygen"));
  await using etcd = await site.start({ backupKeyFile });
  await site.uploaded(await etcd.client.kv.put("a", "1"));

  const hasProblem = async () => {
    const metrics = await (await fetch(`${etcd.endpoint}/metrics`)).text();
    return /^etclite_problems\{.*kind="backup"/m.test(metrics);
  };
  const polling = { intervalMs: 250, timeoutMs: 60_000 };
  await eventually("there is no problem", async () => !(await hasProblem()), polling);

  renameSync(backupKeyFile, `${backupKeyFile}.moved`);
  await eventually("the problem is listed", hasProblem, polling);

  renameSync(`${backupKeyFile}.moved`, backupKeyFile);
  await eventually("the problem has ended", async () => !(await hasProblem()), polling);
});

const skip = process.platform === "win32" && "needs POSIX permissions";

it("a directory counts as writable if it can be created", { skip }, async () => {
  await requireWritable(join(root, "new", "backup"));

  writeFileSync(join(root, "file"), "");
  await assert.rejects(requireWritable(join(root, "file", "backup")), { isMisconfigured: true });
});
