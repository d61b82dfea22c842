import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Etcd } from "../../../src/embed/etcd.ts";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const root = scratchDir("init-backup", {});

/** Runs `init` for a cluster whose backup is on a drive, which `unmount` replaces with an empty directory. */
async function newSite() {
  const dir = mkdtempSync(join(root, "site-"));
  const drive = join(dir, "drive");
  const backup = join(drive, "etclite");
  mkdirSync(drive);

  const { binary, leadingArgs = [] } = sourceCommand();
  const run = (host: string, words: string[], input?: string) => {
    mkdirSync(join(dir, host), { recursive: true });
    const args = [...leadingArgs, ...words, `--config-file=${join(dir, host, "etclite.yml")}`];
    return exec(binary, args, { env: { ETCDCTL_CONFIG: join(dir, "ctl.yaml") }, input });
  };
  const unmount = () => {
    renameSync(drive, join(dir, "unmounted"));
    mkdirSync(drive);
  };

  const words = ["init", `n1=127.0.0.1:${await freePort()}`, `--backup-to=${backup}`];
  const first = await run("old", words);
  assert.equal(first.status, 0, first.stderr);

  const rebuild = (...flags: string[]) => run("new", ["init", "--from-token", ...flags], first.stdout);
  return { dir, drive, backup, first, unmount, rebuild, repeat: () => run("old", words) };
}

describe("init with a backup directory", { timeout: 120_000 }, () => {
  it("creates it for a new cluster, but not when it is repeated", async () => {
    const { drive, backup, first, unmount, repeat } = await newSite();
    assert.ok(first.stderr.includes(`Created ${backup}`), first.stderr);
    assert.deepEqual(readdirSync(backup), []);

    unmount();
    assert.match((await repeat()).stderr, /does not exist.*mount its file system/);
    assert.deepEqual(readdirSync(drive), []);
  });

  it("rebuilds only once the directory has a backup", async () => {
    const { dir, drive, backup, unmount, rebuild } = await newSite();
    const waysOut = /has no backup: mount its file system.*--backup-to/;
    assert.match((await rebuild()).stderr, waysOut);

    unmount();
    const { status, stderr } = await rebuild();
    assert.equal(status, 1);
    assert.match(stderr, waysOut);
    assert.deepEqual([readdirSync(drive), readdirSync(join(dir, "new"))], [[], []]);

    mkdirSync(backup);
    const etcd = await Etcd.start({ dataDir: join(dir, "writer"), backupTo: backup });
    await etcd.client.kv.put("k", "v");
    await etcd.close();
    assert.equal((await rebuild()).status, 0);
  });

  it("rebuilds with another target, and creates none that may be on an unmounted drive", async () => {
    const { dir, drive, backup, unmount, rebuild } = await newSite();
    unmount();
    assert.match((await rebuild(`--backup-to=${backup}`)).stderr, /is empty, like a mount point/);
    assert.deepEqual(readdirSync(drive), []);

    const { status, stderr } = await rebuild(`--backup-to=${join(dir, "other")}`);
    assert.equal(status, 0, stderr);
    assert.match(stderr, /other has no backup, so members without data start empty/);
    assert.ok(existsSync(join(dir, "other")));
  });
});
