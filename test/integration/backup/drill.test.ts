/** Tests `utl drill` and `utl backups --remove-replaced` on backups that real members have written. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { useBucket } from "../../../src/backup/testing/aws-environment.ts";
import { errorResponse } from "../../../src/backup/testing/small-s3.ts";
import { link, TestBackup } from "../../../src/backup/testing/test-backup.ts";
import { removeReplaced } from "../../../src/cmd/etcdutl/backup/remove-replaced.ts";
import { isInMemory } from "../../../src/runtime/files/temporary-dir.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { keysOf, MemberWithBackup, utl } from "../recovery/member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-drills-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 180_000 };
const hasTmpfs = existsSync("/dev/shm") && (await isInMemory("/dev/shm"));

const filesIn = (dir: string) =>
  readdirSync(dir, { recursive: true, encoding: "utf8" })
    .sort()
    .filter((name) => statSync(join(dir, name)).isFile());

/** Changes if anything below `dir` is created, deleted or written, even temporarily. */
const stateOf = (dir: string) =>
  ["", ...readdirSync(dir, { recursive: true, encoding: "utf8" }).sort()].map(
    (name) => `${name} ${statSync(join(dir, name)).ctimeMs}`,
  );

function newSite() {
  const site = new MemberWithBackup(root);
  const temp = join(site.dir, "temp");
  mkdirSync(temp);

  const drill = (...flags: string[]) => utl("drill", "--temp-dir", temp, ...flags);
  const configWith = (settings: object = {}) => {
    const path = join(site.dir, "etclite.yml");
    const base = { "data-dir": site.dataDir, "backup-to": site.backupTo, recovery: "automatic" };
    writeFileSync(path, JSON.stringify({ ...base, ...settings }));
    return `--config-file=${path}`;
  };
  return { site, temp, drill, configWith };
}

function corrupt(dir: string, pattern: RegExp): void {
  const path = join(dir, filesIn(dir).findLast((name) => pattern.test(name))!);
  writeFileSync(path, readFileSync(path).fill(1, 20, 40));
}

/** Serves a copy of `dir` from a bucket, and sets the variables for it until it is disposed. */
async function bucketWith(dir: string) {
  const s3 = await useBucket();
  for (const name of filesIn(dir))
    s3.objects.set(name.replaceAll("\\", "/"), { bytes: readFileSync(join(dir, name)), uploadId: undefined });
  return { s3, from: `--from=s3://${s3.bucket}`, [Symbol.asyncDispose]: s3[Symbol.asyncDispose] };
}

describe("utl drill", () => {
  it("prints the recovery point, and changes neither the target nor the member", slow, async () => {
    const { site, temp, drill, configWith } = newSite();
    const early = await site.write(["a"]);
    const revision = await site.write(["b", "c"]);
    const before = [stateOf(site.backupTo), stateOf(site.dataDir)];

    const latest = await drill(configWith());
    assert.match(
      latest,
      new RegExp(
        `^recovery point: \\S+Z, revision ${revision} .*\\nwritten by: default.*\\nkeys: 3\\nrestore: [\\d.]+ s`,
        "m",
      ),
    );
    assert.match(latest, /^automatic restore: would succeed\nthe drill has passed$/m);

    const earlier = await drill(configWith(), `--to-revision=${early}`);
    assert.match(earlier, /^keys: 1\n.*\nautomatic restore: would choose revision 4, which was not tested$/m);
    assert.match(await drill(configWith({ recovery: "manual" })), /automatic restore: not enabled/);
    assert.match(
      await drill(configWith({ "backup-to": "other" }), "--from", site.backupTo),
      /not tested with/,
    );

    for (const dir of [site.backupTo, site.dataDir])
      await assert.rejects(drill(configWith(), "--temp-dir", dir), /which a drill must not change/);
    assert.deepEqual([stateOf(site.backupTo), stateOf(site.dataDir)], before);
    assert.deepEqual(readdirSync(temp), []);
  });

  it("rejects a directory that cannot be looked up like any other unsuitable one", {
    ...slow,
    skip: process.platform === "win32" && "needs symbolic links",
  }, async () => {
    const { site, drill } = newSite();
    await site.write(["a"]);

    // Unlike a missing permission, a link to itself also stops root.
    const loop = join(site.dir, "loop");
    symlinkSync(loop, loop);
    await assert.rejects(
      drill("--from", site.backupTo, "--temp-dir", loop),
      /no directory for the drill: .*ELOOP.*Specify another with --temp-dir/,
    );
  });

  it("needs only read access to a bucket", slow, async () => {
    const { site, drill } = newSite();
    await site.write(["a"]);
    await using bucket = await bucketWith(site.backupTo);
    const writes: string[] = [];
    bucket.s3.fault = ({ method, key }) => {
      if (method === "GET" || method === "HEAD") return undefined;
      writes.push(`${method} ${key}`);
      return errorResponse(403, "AccessDenied");
    };
    assert.match(await drill(bucket.from), /^keys: 1$/m);
    assert.deepEqual(writes, []);
  });

  it("fails for a corrupt file, and removes its directory", slow, async () => {
    const { site, temp, drill } = newSite();
    await site.write(["a"]);
    corrupt(site.backupTo, /snapshot-/);
    await assert.rejects(drill("--from", site.backupTo), /snapshot-\S+\.db/);
    assert.deepEqual(readdirSync(temp), []);
  });

  it("fails if the configured automatic restore would", slow, async () => {
    const { site, drill, configWith } = newSite();
    const backupKeyFile = join(site.dir, "key");
    writeFileSync(backupKeyFile, await utl("keygen"));
    await site.write(["a"], { backupKeyFile });
    const withKey = { "backup-key-file": backupKeyFile };
    assert.match(await drill(configWith(withKey)), /would succeed/);
    await assert.rejects(drill(configWith()), /is encrypted with key/);

    const otherToken = configWith({ ...withKey, "initial-cluster-token": "other" });
    await assert.rejects(drill(otherToken), /would fail: .*another --initial-cluster-token/);

    rmSync(
      join(site.backupTo, filesIn(site.backupTo).find((name) => name.startsWith("authentication-off"))!),
    );
    await assert.rejects(drill(configWith(withKey)), /would fail: .*authentication-off/);
  });

  it("avoids a TMPDIR that is in memory", { ...slow, skip: !hasTmpfs && "needs tmpfs" }, async () => {
    const { site } = newSite();
    await site.write(["a"]);
    const { TMPDIR: before } = process.env;
    process.env["TMPDIR"] = "/dev/shm";
    const output = await utl("drill", "--from", site.backupTo).catch(String);
    if (before === undefined) delete process.env["TMPDIR"];
    else process.env["TMPDIR"] = before;
    assert.match(output, /into \/var\/tmp\/etclite-drill-|\/dev\/shm is in memory/);
  });

  it("is attempted although the result may not fit", slow, async () => {
    const { site, temp, drill } = newSite();
    await site.write(["a"]);
    await using bucket = await bucketWith(site.backupTo);
    bucket.s3.fault = ({ query }) =>
      query.has("list-type")
        ? (response) => ({
            ...response,
            body: String(response.body).replace(/<Size>\d+/g, `<Size>${2 ** 50}`),
          })
        : undefined;
    assert.match(await drill(bucket.from), /the drill has passed/);
    assert.deepEqual(readdirSync(temp), []);
  });

  it("removes its directory on SIGINT", {
    ...slow,
    skip: process.platform === "win32" && "needs signals",
  }, async () => {
    const { site, temp } = newSite();
    await site.write(["a"]);
    await using bucket = await bucketWith(site.backupTo);
    const { binary, leadingArgs = [] } = sourceCommand();
    const child = spawn(binary, [...leadingArgs, "utl", "drill", bucket.from, "--temp-dir", temp], {
      stdio: "ignore",
      env: process.env,
    });

    let dirsAtSignal = 0;
    bucket.s3.fault = ({ key }) => {
      if (!key.includes("/snapshot-") || child.killed) return undefined;
      dirsAtSignal = readdirSync(temp).length;
      child.kill("SIGINT");
      return undefined;
    };
    const [status] = await once(child, "exit");
    assert.notEqual(status, 0);
    assert.deepEqual([dirsAtSignal, readdirSync(temp)], [1, []]);
  });
});

describe("utl backups --remove-replaced", () => {
  /** The member restores itself after the loss of its disk, which replaces its first history. */
  async function restoredSite() {
    const site = new MemberWithBackup(root);
    await site.write(["a"]);
    rmSync(site.dataDir, { recursive: true });
    await site.write(["b"], { backupRetentionMs: 1, backupKeep: 1 });
    return { site, backups: (...flags: string[]) => utl("backups", "--from", site.backupTo, ...flags) };
  }

  it("removes what the list shows as replaced, and nothing that a restore needs", slow, async () => {
    const { site, backups } = await restoredSite();
    const [, replaced] = /^Replaced: (timeline .*, up to revision 2, [\d.]+ \w+; .*)$/m.exec(
      await backups(),
    )!;
    const output = await backups("--remove-replaced");
    assert.match(await utl("drill", "--from", site.backupTo, "--all"), /the drill has passed/);
    assert.ok(output.startsWith(`Removed: ${replaced}\n`), output);
    assert.doesNotMatch(output, /Replaced:/);
    assert.match(await backups("--remove-replaced"), /nothing was removed/);

    rmSync(site.dataDir, { recursive: true });
    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["a", "b"]);
  });

  it("removes nothing if the replaced history grows meanwhile", async () => {
    const backup = new TestBackup();
    const { target } = backup;
    const old = backup.timeline({}, "snapshot 10", "entries 11-12");
    const [name, bytes] = [...target.files].at(-1)!;
    target.files.delete(name);
    backup.timeline({ generation: { id: "restored", replaces: [link(old, 10)] } }, "snapshot 20");

    const read = target.read.bind(target);
    target.read = (file) => {
      if (file.includes("/snapshot-")) target.files.set(name, bytes);
      return read(file);
    };
    await assert.rejects(removeReplaced(target, assert.fail), /the histories have changed meanwhile/);
    assert.deepEqual(await backup.chains(), ["10-12", "20-20"]);
  });

  for (const file of [/snapshot-/, /entries-/, /timeline/]) {
    it(`removes nothing if the successor's ${file.source} file is corrupt`, slow, async () => {
      const { site, backups } = await restoredSite();
      corrupt(site.backupTo, file);
      const before = filesIn(site.backupTo);
      await assert.rejects(backups("--remove-replaced"), /nothing was removed/);
      assert.deepEqual(filesIn(site.backupTo), before);
    });
  }
});
