/**
 * A learner promoted under etcd 3.5, which did not persist the promotion, must be a voter after migrating to
 * etclite. It must remain one after migrating on to etcd 3.7, which determines the voters from the stored
 * member records.
 */
import assert from "node:assert/strict";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import type { MigrationSuite } from "./migration.ts";

export async function promotedChecks({ binary, dir, report }: MigrationSuite): Promise<void> {
  await report.check(
    "a member promoted under etcd 3.5 votes and serves after migrating to etclite and to etcd 3.7",
    () => migratePromoted(binary, dir),
  );
}

async function migratePromoted(binary: string, dir: string): Promise<void> {
  const [old, etcd, etcdctl] = await Promise.all([tool("etcd-3.5"), tool("etcd"), tool("etcdctl")]);
  const members = await Promise.all(
    ["first", "second"].map(async (name) => {
      const [clientPort, peerPort] = [await freePort(), await freePort()];
      return { name, clientPort, peerPort, dir: join(dir, name) };
    }),
  );
  const ctls = members.map(({ clientPort }) => new Ctl(etcdctl, `127.0.0.1:${clientPort}`));
  const urls = members.map(({ peerPort }) => `http://127.0.0.1:${peerPort}`);
  const start = (serverBinary: string, at: 0 | 1) => {
    const { name, ...member } = members[at]!;
    const known = members.slice(0, at + 1).map((other, i) => `${other.name}=${urls[i]}`);
    const state = at === 0 ? "new" : "existing";
    const flags = [`--name=${name}`, `--initial-cluster=${known.join()}`, `--initial-cluster-state=${state}`];
    return ServerProcess.start({ binary: serverBinary, ...member, flags });
  };

  const first = await start(old, 0);
  await first.ready();
  await ctls[0]!.ok(["put", "a", "1"]);
  const added = await ctls[0]!.ok(["member", "add", "second", "--learner", `--peer-urls=${urls[1]}`]);
  const [, id = ""] = /^Member\s+([0-9a-f]+) added/.exec(added) ?? [];
  const second = await start(old, 1);
  const promoted = async () => (await ctls[0]!.run(["member", "promote", id])).status === 0;
  await eventually("the learner is promoted", promoted, { intervalMs: 100 });
  await second.ready();
  await Promise.all([first.stop(), second.stop()]);

  for (const serverBinary of [binary, etcd]) {
    if (serverBinary === etcd) await exportAll(binary, dir);
    const servers = await Promise.all([start(serverBinary, 0), start(serverBinary, 1)]);
    await Promise.all(servers.map((server) => server.ready()));
    for (const ctl of ctls) {
      assert.equal((await ctl.kvs(["a"])).length, 1);
      const members = (await ctl.lines(["member", "list"])).map((line) => line.split(", "));
      assert.deepEqual(members.map(([, , name, , , isLearner]) => `${name} ${isLearner}`).sort(), [
        "first false",
        "second false",
      ]);
    }
    await Promise.all(servers.map((server) => server.stop()));
  }
}

/** Replaces both etclite data directories with their exports in etcd's format. */
async function exportAll(binary: string, dir: string): Promise<void> {
  for (const name of ["first", "second"]) {
    const data = join(dir, name, "data");
    await mustExec(binary, ["utl", "export", `--to-etcd=${data}.back`, `--data-dir=${data}`], {});
    renameSync(data, `${data}.etclite`);
    renameSync(`${data}.back`, data);
  }
}
