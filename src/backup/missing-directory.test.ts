import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchDir } from "../../test/framework/scratch.ts";
import { whyNotToCreate } from "./missing-directory.ts";

const root = scratchDir("missing-directory");
const canMount = spawnSync("unshare", ["--mount", "mount", "-t", "tmpfs", "tmpfs", root]).status === 0;

/** Returns a host with the empty directory `mnt/drive`. */
function newHost() {
  const dir = mkdtempSync(join(root, "host-"));
  const drive = join(dir, "mnt", "drive");
  mkdirSync(drive, { recursive: true });

  const why = (backupTo: string, more = {}) =>
    whyNotToCreate({ backupTo, dataDir: join(dir, "data"), recovery: "default", ...more });
  return { dir, drive, why };
}

describe("a missing backup directory", () => {
  it("may be on an unmounted drive if its nearest ancestor is empty", async () => {
    const { drive, why } = newHost();
    assert.match((await why(join(drive, "a")))!, /drive is empty.*mount its file system.*mkdir/);
    assert.match((await why(join(drive, "a", "b")))!, /drive is empty/);
    assert.equal(await why(drive), undefined);

    mkdirSync(join(drive, "photos"));
    assert.equal(await why(join(drive, "a", "b")), undefined);
  });

  it("is checked at the target of a link", {
    skip: process.platform === "win32" && "needs links",
  }, async () => {
    const { dir, drive, why } = newHost();
    symlinkSync(join(drive, "a"), join(dir, "backups"));
    assert.match((await why(join(dir, "backups")))!, /drive is empty/);
  });

  it("is new below an ancestor of the data directory", async () => {
    const { drive, why } = newHost();
    assert.equal(await why(join(drive, "a"), { dataDir: join(drive, "b", "data") }), undefined);
  });

  it("is new below a direct child of the temporary directory", async () => {
    const dir = mkdtempSync(join(tmpdir(), "etclite-missing-"));
    const reason = await newHost().why(join(dir, "a"));
    rmSync(dir, { recursive: true });
    assert.equal(reason, undefined);
  });

  it("is new on an empty drive that is mounted", {
    skip: !canMount && "needs the permission to mount",
  }, async () => {
    const { drive, why } = newHost();
    assert.equal(spawnSync("mount", ["-t", "tmpfs", "tmpfs", drive]).status, 0);

    const reason = await why(join(drive, "a")).finally(() => spawnSync("umount", [drive]));
    assert.equal(reason, undefined);
  });

  it("is never new once `recovery` is set", async () => {
    const { dir, why } = newHost();
    assert.match((await why(join(dir, "a"), { recovery: "automatic" }))!, /does not exist: mount/);
  });
});
