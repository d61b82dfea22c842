/**
 * Mixed clusters of etclite and an older etcd. A lagging member receives a snapshot from the other
 * implementation, and a migrated member can return to its etcd version while the cluster still uses that
 * version.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { postJson } from "../../support/http.ts";
import { eventually } from "../../support/report.ts";
import type { ServerProcess } from "../../support/server-process.ts";
import { type ToolName, tool } from "../../support/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import { exportInPlace } from "./journey.ts";
import type { MoveSuite } from "./moves.ts";
import { put } from "./store-state.ts";
import { ThreeMembers } from "./three-members.ts";

/** More entries than a leader retains for lagging followers. */
const manyWrites = 60;

export async function neighbourChecks({ binary, folder: dir, report }: MoveSuite): Promise<void> {
  const olds = [
    ["etcd-3.5", "--experimental-snapshot-catchup-entries=5"],
    ["etcd-3.6", "--snapshot-catchup-entries=5"],
  ] as const;
  for (const [name, keepFew] of olds) {
    await report.check(
      `etclite and ${name} exchange snapshots, and etclite rolls back to ${name}`,
      () => exchange({ binary, folder: join(dir, name), name, keepFew }),
      120_000,
    );
    await report.check(
      `etclite and ${name} accept each other's tokens`,
      () => shareTokens(binary, name, join(dir, `${name}-tokens`)),
      60_000,
    );
  }
}

/**
 * Every member must accept tokens issued by any member, because a client uses one token for all endpoints.
 */
async function shareTokens(binary: string, old: ToolName, dir: string): Promise<void> {
  const members = await ThreeMembers.start(await tool(old), dir, () => []);
  const { servers } = members;
  await members.restart(2, binary);
  const ctl = new Ctl(await tool("etcdctl"), `127.0.0.1:${servers[2]!.clientPort}`);
  for (const words of ["user add root:pass", "user grant-role root root", "auth enable"]) {
    await ctl.ok(words.split(" "));
  }
  for (const { clientPort: from } of servers) {
    const login = { name: "root", password: "pass" };
    const { token } = await postJson<{ token: string }>(from, "/v3/auth/authenticate", login);
    for (const { clientPort: to } of servers) {
      const put = () => postJson(to, "/v3/kv/put", { key: "aw==" }, [`Authorization: ${token}`]);
      // etcd does not wait until it has applied the entry that created the token.
      await eventually(
        `the token from ${from} is accepted by ${to}`,
        () => put().then(Boolean, () => false),
        {
          timeoutMs: 10_000,
        },
      );
    }
  }
  await members.stop();
}

interface Exchange {
  readonly binary: string;
  readonly folder: string;
  readonly name: ToolName;
  /** The older etcd's flag for retaining few entries after a snapshot. */
  readonly keepFew: string;
}

async function exchange({ binary, folder: dir, name, keepFew }: Exchange): Promise<void> {
  const [old, etcdctl] = await Promise.all([tool(name), tool("etcdctl")]);
  const members = await ThreeMembers.start(old, dir, (by) => [
    "--snapshot-count=10",
    by === old ? keepFew : "--snapshot-catchup-entries=5",
  ]);
  const { servers } = members;
  const ctl = (server: ServerProcess) => new Ctl(etcdctl, `127.0.0.1:${server.clientPort}`);
  const writeMany = async (by: ServerProcess) => {
    for (let i = 0; i < manyWrites; i++) await put(by, `${i}`, by.url);
  };
  const assertSame = async () => {
    const all = await Promise.all(servers.map((server) => ctl(server).kvs(["--prefix", ""])));
    assert.deepEqual([all[0]!.length, all[1], all[2]], [manyWrites, all[0], all[0]]);
  };

  // etcd 3.5 does not persist this change in its database.
  const moved = `http://localhost:${servers[1]!.peerPort}`;
  const line = (await ctl(servers[0]!).lines(["member", "list"])).find((text) => text.includes(", b, "));
  await ctl(servers[0]!).ok(["member", "update", line!.split(",")[0]!, `--peer-urls=${moved}`]);

  await members.restart(2, binary);
  const ours = await members.restart(2, binary, () => writeMany(servers[0]!));
  assert.match(ours.log(), /received database snapshot/);
  assert.match(await ctl(ours).ok(["member", "list"]), new RegExp(`, b, ${moved}, ${servers[1]!.url}, `));
  await assertSame();

  await members.restart(0, binary);
  await members.restart(1, old, () => writeMany(servers[2]!));
  assert.match(servers[0]!.log() + servers[2]!.log(), /sent merged snapshot/);
  await assertSame();
  await members.restart(1, old);

  // A backend received as a snapshot is renamed to its usual name at the next start.
  await members.restart(2, binary);
  await members.restart(2, old, (data) => exportInPlace(binary, data));
  await members.restart(2, old);
  await assertSame();
  await members.stop();
}
