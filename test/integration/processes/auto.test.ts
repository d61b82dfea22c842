/**
 * Tests `--initial-cluster-state auto` with real processes. Its safety properties are tested in
 * test/sim/scenarios/auto.test.ts.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { restoreDataDir } from "../../../src/cmd/etcdutl/restore-data-dir.ts";
import type { ClusterId } from "../../../src/lib/ids.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { encodeJoinRequest } from "../../../src/peer/join-messages.ts";
import { tokenDigest } from "../../../src/replication/raft/auto/protocol.ts";
import { Cluster, flagsOf, leaderOf } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-auto-"));
after(() => rmSync(dir, { recursive: true, force: true }));

/** Creates members with the given names. They are killed at the end of the test. */
async function clusterOf(into: string, names = ["one", "two", "three"]): Promise<Cluster> {
  const cluster = await Cluster.create({ dir: join(dir, into), size: 0 });
  for (const name of names) await cluster.addMember(name);
  return cluster;
}

type Three = [ClusterMember, ClusterMember, ClusterMember];

const auto = ["--initial-cluster-state=auto"];

/** Returns the names of the voting members, as reported by `member`. */
async function votersOf(member: ClusterMember): Promise<string[]> {
  const { members } = await member.post<{ members: { name: string; isLearner?: boolean }[] }>(
    "cluster/member/list",
  );
  return members
    .filter(({ isLearner }) => !isLearner)
    .map(({ name }) => name)
    .toSorted();
}

it("hosts cloned from one image form one cluster", { timeout: 180_000 }, async () => {
  await using cluster = await clusterOf("image");
  const members = [...cluster.members] as Three;
  const [one, two, three] = members;
  one.start(flagsOf([one], auto));
  await one.ready();
  await one.postPut("image", "1");
  await one.stop();
  for (const copy of [two, three]) cpSync(one.dataDir, copy.dataDir, { recursive: true });
  const flags = flagsOf(members, auto);
  two.start(flags);
  await eventually(
    "the copy waits",
    () => two.log().includes("the data directory belongs to member one, which does not respond"),
    despiteErrors,
  );
  three.start(flags);
  one.start(flags);
  await Promise.all(members.map((member) => member.ready()));
  assert.deepEqual(await votersOf(two), ["one", "three", "two"]);
});

it("a member rejoins with the same flags after losing its data and after being removed", {
  timeout: 180_000,
}, async () => {
  await using cluster = await clusterOf("lost");
  const members = [...cluster.members] as Three;
  const [one, two] = members;
  const flags = flagsOf(members, auto);
  for (const member of members) member.start(flags);
  await Promise.all(members.map((member) => member.ready()));
  await one.postPut("a", "1");
  await two.kill();
  rmSync(two.dataDir, { recursive: true });
  two.start(flags);
  await two.ready();
  assert.deepEqual(await votersOf(one), ["one", "three", "two"]);
  const { kvs } = await two.post<{ kvs: { value: string }[] }>("kv/range", {
    key: btoa("a"),
    serializable: true,
  });
  assert.equal(atob(kvs[0]!.value), "1");

  const { header } = await two.post<{ header: { member_id: string } }>("maintenance/status");
  // Members count as unhealthy for the first few seconds after connecting.
  await eventually(
    "the member is removed",
    async () => {
      await one.post("cluster/member/remove", { ID: header.member_id });
      return true;
    },
    despiteErrors,
  );
  assert.equal(await two.exited, 0);
  two.start(flags);
  await two.ready();
  assert.deepEqual(await votersOf(one), ["one", "three", "two"]);
  const kept = readdirSync(join(two.dataDir, "member", "snap", "etclite")).filter((name) =>
    name.startsWith("lost-"),
  );
  assert.equal(kept.length, 1, "the old data was not kept");
});

it("a member without data logs which leader cannot admit it and how to fix that", {
  timeout: 180_000,
}, async () => {
  await using cluster = await clusterOf("leader");
  const members = [...cluster.members] as Three;
  const [one, two] = members;
  const plain = await cluster.addMember("plain");
  const flags = flagsOf(members, auto);
  for (const member of members) member.start(flags);
  await Promise.all(members.map((member) => member.ready()));
  // Members count as unhealthy for the first few seconds after connecting.
  await eventually(
    "the member is added",
    async () => {
      await one.post("cluster/member/add", { peerURLs: [plain.peerUrl] });
      return true;
    },
    despiteErrors,
  );
  plain.start(flagsOf([...members, plain], ["--initial-cluster-state=existing"]));
  await plain.ready();
  await eventually(
    "the new member is the leader",
    async () => {
      const { header } = await plain.post<{ header: { member_id: string } }>("maintenance/status");
      const leader = await leaderOf([...members, plain]);
      if (leader !== plain)
        await leader.post("maintenance/transfer-leadership", { targetID: header.member_id });
      return leader === plain;
    },
    despiteErrors,
  );
  await two.kill();
  rmSync(two.dataDir, { recursive: true });
  two.start(flags);
  const advice =
    /"why":"plain is the leader and runs without [^"]* etclite ctl move-leader ([0-9a-f]+) --endpoints=([^"]+)"/;
  await eventually("the advice is logged", () => advice.test(two.log()), despiteErrors);
  const [, id, url] = advice.exec(two.log())!;
  assert.equal(url, plain.url);
  await plain.post("maintenance/transfer-leadership", { targetID: String(BigInt(`0x${id}`)) });
  await two.ready();
  assert.deepEqual(await votersOf(one), ["one", "plain", "three", "two"]);
});

it("members that run separate clusters fail /readyz and report split brain", {
  timeout: 180_000,
}, async () => {
  await using cluster = await clusterOf("split", ["one", "two"]);
  const { members } = cluster;
  const get = async ({ url }: ClusterMember, path: string) => (await fetch(url + path)).text();
  for (const member of members) member.start(flagsOf([member], []));
  await Promise.all(members.map((member) => member.ready().then(() => member.stop())));
  for (const member of members) member.start(flagsOf(members, [...auto, "--force-new-cluster"]));
  for (const member of members) {
    await eventually(
      "/readyz fails",
      async () => (await get(member, "/readyz")).includes("[-]split_brain failed"),
      despiteErrors,
    );
    assert.match(await get(member, "/metrics"), /^etclite_split_brain 1$/m);
    assert.match(await get(member, "/health"), /SPLIT BRAIN/);
    assert.equal(await get(member, "/livez"), "ok\n");
    await eventually(
      "it is logged",
      () => /"level":"error".*"split brain: /.test(member.log()),
      despiteErrors,
    );
  }
});

it("one snapshot restored on two hosts without member flags forms one cluster, and joins are audited", {
  timeout: 180_000,
}, async () => {
  await using cluster = await clusterOf("restore", ["one", "two"]);
  const { members } = cluster;
  const [one, two] = members as Three;
  const auditLog = join(dir, "restore", "audit.log");
  const snapshotPath = join(dir, "restore", "snapshot.db");
  writeFileSync(
    snapshotPath,
    gunzipSync(readFileSync(new URL("../../fixtures/0.1.0/backup.db.gz", import.meta.url))),
  );
  const identity = {
    name: "default",
    initialCluster: new Map([["default", ["http://localhost:2380"]]]),
    initialClusterToken: "etcd-cluster",
  };
  for (const { dataDir } of members) {
    await restoreDataDir(
      { ...identity, snapshotPath, dataDir, walDir: undefined, skipHashCheck: false, bumpRevision: 0 },
      silentLogger,
    );
  }
  one.start(flagsOf(members, [...auto, `--audit-log=${auditLog}`]));
  two.start(flagsOf(members, auto));
  await Promise.all(members.map((member) => member.ready()));
  // The snapshot has authentication enabled, so the members are read from the peer port.
  const listed = await fetch(`${two.peerUrl}/members`);
  const names = ((await listed.json()) as { name: string }[]).map(({ name }) => name);
  assert.deepEqual(names.toSorted(), ["one", "two"]);

  const requestJoin = async (token: string, clusterId: bigint) => {
    const request = {
      name: "x",
      peerUrls: ["http://x:1"],
      clusterId: clusterId as ClusterId,
      tokenDigest: tokenDigest("join", token),
    };
    const post = { method: "POST", headers: { "Content-Type": "application/protobuf" } };
    return (
      await fetch(`${one.peerUrl}/etclite/join`, { ...post, body: encodeJoinRequest(request).slice() })
    ).text();
  };
  assert.match(
    await requestJoin("staging", BigInt(`0x${listed.headers.get("x-etcd-cluster-id")}`)),
    /--initial-cluster-token mismatch/,
  );
  assert.match(await requestJoin("etcd-cluster", 1n), /cluster ID mismatch/);
  await one.stop();
  const added = `"call":"/etclite/join","request":{"action":"add","name":"two","peerURLs":["${two.peerUrl}"]}`;
  assert.ok(readFileSync(auditLog, "utf8").includes(added));
});
