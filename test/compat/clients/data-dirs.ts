/**
 * Data directory compatibility with etcd. etcd must fail to start on an etclite directory without modifying
 * it, and etclite must import an etcd directory in place, even if parts of it are symlinks.
 */
import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { join } from "node:path";
import { exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import type { MigrationSuite } from "./migration.ts";
import { fill, stateOf } from "./store-state.ts";

export async function dirChecks({ binary, dir, report }: MigrationSuite): Promise<void> {
  const [etcd, etcdctl, etcdutl] = [await tool("etcd"), await tool("etcdctl"), await tool("etcdutl")];
  const etcds = [etcd, await tool("etcd-3.5")];
  const ports = { clientPort: await freePort(), peerPort: await freePort() };
  const start = (serverBinary: string, name: string, flags: readonly string[] = []): Promise<ServerProcess> =>
    ServerProcess.start({ binary: serverBinary, dir: join(dir, name), flags, ...ports });
  const ready = async (
    serverBinary: string,
    name: string,
    flags?: readonly string[],
  ): Promise<ServerProcess> => {
    const server = await start(serverBinary, name, flags);
    await server.ready();
    return server;
  };
  const state = (server: ServerProcess) => stateOf(new Ctl(etcdctl, `127.0.0.1:${server.clientPort}`));
  const data = (name: string): string => join(dir, name, "data");

  const assertEtcdFails = async (name: string, flags: readonly string[]): Promise<void> => {
    const before = filesIn(join(dir, name));
    for (const more of [[], ["--force-new-cluster"], [`--wal-dir=${join(dir, name, "other-wal")}`]]) {
      for (const serverBinary of etcds) {
        const exit = await (await start(serverBinary, name, [...flags, ...more])).exited;
        assert.notEqual(exit.status, 0, `${serverBinary} ${more} exited with status 0`);
        assert.deepEqual(filesIn(join(dir, name)), before);
      }
    }
  };

  /**
   * Asserts that every etcd version fails to start on the directory, and that etclite then still serves the
   * same state.
   */
  const assertEtcdRejects = async (name: string, flags: readonly string[] = []): Promise<void> => {
    const server = await ready(binary, name, flags);
    const expected = await state(server);
    const database = join(data(name), "member", "snap", "db");
    const restore = async (command: readonly [string, ...string[]], path: string, ...more: string[]) => {
      const args = [
        "snapshot",
        "restore",
        path,
        `--data-dir=${mkdtempSync(join(dir, "restored-"))}`,
        ...more,
      ];
      const { status } = await exec(command[0], [...command.slice(1), ...args]);
      return status;
    };

    const copy = join(dir, "backup.db");
    await mustExec("cp", [database, copy]);
    for (const command of [[etcdutl], [binary, "utl"]] as const) {
      const status = await restore(command, copy, "--skip-hash-check");
      assert.notEqual(status, 0, "a copy of the guard file must not restore as an empty store");
    }

    await server.stop();
    assert.equal(await restore([binary, "utl"], database), 0);
    assert.notEqual(await restore([etcdutl], database, "--skip-hash-check"), 0);
    await mustExec("sh", ["-c", 'tail -c +1537 "$0" > "$1"', database, copy]);
    assert.equal(await restore([etcdutl], copy), 0);

    // A clean stop leaves a snapshot in `member/snap/db`, and a kill leaves the guard.
    await assertEtcdFails(name, flags);
    const killed = await ready(binary, name, flags);
    await killed.kill();
    await assertEtcdFails(name, flags);

    const again = await ready(binary, name, flags);
    assert.deepEqual(await state(again), expected);
    await again.stop();
  };

  await report.check("etcd rejects a data directory that etclite created", async () => {
    const server = await ready(binary, "fresh");
    await fill(server, 1);
    await server.stop();
    await assertEtcdRejects("fresh");
  });

  await report.check("etcdutl rejects a data directory that etclite created", async () => {
    const before = filesIn(data("fresh"));
    for (const args of [["defrag"], ["migrate", "--target-version=3.6", "--force"]]) {
      const { status } = await exec(etcdutl, [...args, `--data-dir=${data("fresh")}`]);
      assert.notEqual(status, 0, args.join(" "));
      assert.deepEqual(filesIn(data("fresh")), before);
    }
  });

  await report.check(
    "etcd rejects a data directory that etclite has imported, and can be rolled back to its own data",
    async () => {
      const etcdServer = await ready(etcd, "taken");
      await fill(etcdServer, 2);
      const expected = await state(etcdServer);
      await etcdServer.stop();
      await assertEtcdRejects("taken");
      const member = join(data("taken"), "member");
      for (const name of ["snap/etclite", "wal/etclite", "snap/db"])
        rmSync(join(member, name), { recursive: true });
      renameSync(join(member, "snap", "db.etcd"), join(member, "snap", "db"));
      const back = await ready(etcd, "taken");
      assert.deepEqual(await state(back), expected);
      await back.stop();
    },
  );

  await report.check(
    "a symlinked WAL and database stay at their targets, and can be exported to etcd",
    async () => {
      const etcdServer = await ready(etcd, "linked");
      await fill(etcdServer, 3);
      await etcdServer.stop();
      const disk = join(dir, "linked", "disk");
      mkdirSync(disk);
      for (const name of ["snap", "wal"]) {
        const path = join(data("linked"), "member", name);
        renameSync(path, join(disk, name));
        symlinkSync(join(disk, name), path);
      }
      await assertEtcdRejects("linked");
      for (const name of ["snap", "wal"]) assert.ok(statSync(join(disk, name, "etclite")).isDirectory());
      assert.deepEqual(readdirSync(join(data("linked"), "member")).sort(), ["lock", "snap", "wal"]);
      const to = data("linked-back");
      await mustExec(binary, ["utl", "check", `--data-dir=${data("linked")}`], {});
      await mustExec(binary, ["utl", "export", `--to-etcd=${to}`, `--data-dir=${data("linked")}`], {});
      const back = await ready(etcd, "linked-back");
      await back.stop();
    },
  );

  await report.check("a WAL in a separate --wal-dir stays there", async () => {
    const walDir = join(dir, "own", "wal");
    const flags = [`--wal-dir=${walDir}`];
    const etcdServer = await ready(etcd, "own", flags);
    await fill(etcdServer, 4);
    await etcdServer.stop();
    await assertEtcdRejects("own", flags);
    assert.ok(readdirSync(join(walDir, "etclite")).length > 0);
    assert.deepEqual(readdirSync(join(data("own"), "member")).sort(), ["lock", "snap", "wal"]);
  });
}

/**
 * Returns the contents of every file under `dir`, except the lock file, which only its owner reads, and the
 * server log.
 */
function filesIn(dir: string): Map<string, string> {
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" }).sort();
  const files = names.filter((name) => !/(^|\/)(lock|log)$/.test(name) && statSync(join(dir, name)).isFile());
  return new Map(files.map((name) => [name, readFileSync(join(dir, name), "latin1")]));
}
