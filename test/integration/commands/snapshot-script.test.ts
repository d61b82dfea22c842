/** Tests deploy/etclite-backup against a server. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { exec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { SecuredServer } from "../auth/secured-server.ts";

const snapshotName = (number: string): string => `${number}-2020-01-01T00-00-00Z.db`;
const numberOf = (name: string): string => name.slice(0, name.indexOf("-"));

describe("the snapshot script", { skip: process.platform === "win32" && "needs sh" }, () => {
  const root = mkdtempSync(join(tmpdir(), "etclite-snapshot-script-"));
  let server: SecuredServer;

  before(async () => {
    server = await SecuredServer.start();
    const { binary, leadingArgs = [] } = sourceCommand();
    const command = [binary, ...leadingArgs].map((word) => `'${word}'`).join(" ");
    writeFileSync(join(root, "etclite"), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
  });
  after(async () => {
    await server?.stop();
    rmSync(root, { recursive: true });
  });

  function dirWith(names: readonly string[]): string {
    const dir = mkdtempSync(join(root, "a directory "));
    for (const name of names) writeFileSync(join(dir, name), "earlier");
    return dir;
  }

  function run(dir: string, count: string) {
    const env = { PATH: `${root}:${process.env["PATH"]}`, ETCDCTL_ENDPOINTS: server.url };
    return exec(join(repository, "deploy/etclite-backup"), [dir, count], { env });
  }

  it("numbers, counts and deletes only its own snapshots", async () => {
    const files = [
      "etcd-2026-12-10.db",
      "2026-12-10.db",
      "202612-nightly.db",
      "000001-before-upgrade.db",
      `${snapshotName("000020")}.gz`,
      `copy\n${snapshotName("000030")}`,
      "unfinished.backup",
    ];
    const dir = dirWith([...files, snapshotName("000007"), snapshotName("000008")]);
    const subdirectory = snapshotName("000040");
    mkdirSync(join(dir, subdirectory));
    mkdirSync(join(dir, ".etclite-backup-unfinished.a1B2c3"));

    const { status, stderr } = await run(dir, "2");
    assert.equal(status, 0, stderr);

    const others = new Set([...files, subdirectory]);
    const left = new Set(readdirSync(dir));
    assert.deepEqual([...others.difference(left)], []);
    assert.deepEqual([...left.difference(others)].map(numberOf).sort(), ["000008", "000009"]);
  });

  it("keeps the order when the number gains a digit", async () => {
    const dir = dirWith([snapshotName("999999"), snapshotName("1000000")]);
    assert.equal((await run(dir, "2")).status, 0);
    assert.deepEqual(readdirSync(dir).map(numberOf).sort(), ["1000000", "1000001"]);
  });

  it("rejects a count that is not a positive number, and deletes nothing", async () => {
    const dir = dirWith([snapshotName("000001")]);
    for (const count of ["0", "-1", "010", "seven", "7d", "18446744073709551616"]) {
      const { status, stderr } = await run(dir, count);
      assert.equal(status, 2, count);
      assert.match(stderr, /COUNT must be from 1/);
    }
    assert.deepEqual(readdirSync(dir), [snapshotName("000001")]);
  });
});
