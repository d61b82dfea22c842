/**
 * Mixed clusters of etclite and an older etcd. A lagging member receives a snapshot from the other
 * implementation, and a migrated member can return to its etcd version while the cluster still uses that
 * version.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { postJson } from "../../framework/http.ts";
import { type ToolName, tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import type { MigrationSuite } from "./migration.ts";
import { put } from "./store-state.ts";
import { exportInPlace } from "./upgrade-path.ts";

/** More entries than a leader retains for lagging followers. */
const manyWrites = 60;

export async function mixedClusterChecks({ binary, dir, report }: MigrationSuite): Promise<void> {
  const oldVersions = [
    ["etcd-3.5", "--experimental-snapshot-catchup-entries=5"],
    ["etcd-3.6", "--snapshot-catchup-entries=5"],
  ] as const;
  for (const [name, catchUpFlag] of oldVersions) {
    await report.check(
      `etclite and ${name} exchange snapshots, and etclite rolls back to ${name}`,
      () => exchange({ binary, dir: join(dir, name), name, catchUpFlag }),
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
  const cluster = await Cluster.start({ binary: await tool(old), dir, size: 3, flags: [] });
  const { members } = cluster;
  await cluster.restart(2, binary);
  const ctl = new Ctl(await tool("etcdctl"), `127.0.0.1:${members[2]!.clientPort}`);
  for (const args of ["user add root:pass", "user grant-role root root", "auth enable"]) {
    await ctl.ok(args.split(" "));
  }
  for (const { clientPort: from } of members) {
    const login = { name: "root", password: "pass" };
    const { token } = await postJson<{ token: string }>(from, "/v3/auth/authenticate", login);
    for (const { clientPort: to } of members) {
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
  await cluster.stop();
}

interface Exchange {
  readonly binary: string;
  readonly dir: string;
  readonly name: ToolName;
  /** The older etcd's flag for retaining few entries after a snapshot. */
  readonly catchUpFlag: string;
}

async function exchange({ binary, dir, name, catchUpFlag }: Exchange): Promise<void> {
  const [old, etcdctl] = await Promise.all([tool(name), tool("etcdctl")]);
  const flags = (member: ClusterMember) => [
    "--snapshot-count=10",
    member.binary === old ? catchUpFlag : "--snapshot-catchup-entries=5",
  ];
  const cluster = await Cluster.start({ binary: old, dir, size: 3, flags });
  const { members } = cluster;
  const ctl = (server: ClusterMember) => new Ctl(etcdctl, `127.0.0.1:${server.clientPort}`);
  const writeMany = async (server: ClusterMember) => {
    for (let i = 0; i < manyWrites; i++) await put(server, `${i}`, server.url);
  };
  const assertSame = async () => {
    const all = await Promise.all(members.map((server) => ctl(server).kvs(["--prefix", ""])));
    assert.deepEqual([all[0]!.length, all[1], all[2]], [manyWrites, all[0], all[0]]);
  };

  // etcd 3.5 does not persist this change in its database.
  const moved = `http://localhost:${members[1]!.peerPort}`;
  const line = (await ctl(members[0]!).lines(["member", "list"])).find((text) => text.includes(", n2, "));
  await ctl(members[0]!).ok(["member", "update", line!.split(",")[0]!, `--peer-urls=${moved}`]);

  await cluster.restart(2, binary);
  const etclite = await cluster.restart(2, binary, () => writeMany(members[0]!));
  assert.match(etclite.log(), /received database snapshot/);
  assert.match(await ctl(etclite).ok(["member", "list"]), new RegExp(`, n2, ${moved}, ${members[1]!.url}, `));
  await assertSame();

  await cluster.restart(0, binary);
  const etcd = await cluster.restart(1, old, async () => {
    await writeMany(members[2]!);
    // A leader retains the entries for a follower that has only just stopped, but not across a restart.
    await cluster.restart(0, binary);
    await cluster.restart(2, binary);
  });
  await etcd.server!.logged(/"applied snapshot"/);
  await assertSame();
  await cluster.restart(1, old);

  // A backend received as a snapshot is renamed to its usual name at the next start.
  await cluster.restart(2, binary);
  await cluster.restart(2, old, (data) => exportInPlace(binary, data));
  await cluster.restart(2, old);
  await assertSame();
  await cluster.stop();
}
