/** Members that are cut from each other or from the database. */
import assert from "node:assert/strict";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { GrpcError } from "../../../framework/grpc-client.ts";
import { freePort } from "../../../framework/ports.ts";
import {
  assertRedirects,
  connect,
  isHealthy,
  outcomeOf,
  readAsClientv3,
  redirect,
  retried,
  sleep,
  Watch,
} from "./client.ts";
import { type Check, partOf, type SharedLogCluster } from "./shared-log-cluster.ts";

const cutFromEachOther: Check = {
  name: "members that are cut from each other keep their leader, and the follower redirects calls and keeps its watches",
  size: 2,
  hasNetwork: true,
  async run(scene) {
    const [leader, follower] = await scene.roles();
    const connection = connect(follower);
    const watch = await Watch.open(follower, { connection });
    const { raftTerm } = await leader.client.status();
    scene.network.cut(leader.name, follower.name, "hold");
    scene.network.cut(follower.name, leader.name, "hold");
    // Writes would also keep the follower from claiming, so the cluster is idle for three of its longest
    // timeouts.
    await sleep(6_000);
    assert.equal(await isHealthy(follower), false);
    await assertRedirects(follower);

    // The watch must outlast the graceful end of its connection.
    await assert.rejects(readAsClientv3(connection, "key"), redirect);
    await eventually("the follower sends GOAWAY", () => connection.isBroken);

    for (const value of ["1", "2", "3"]) {
      await leader.client.put("key", value);
      await watch.until(`key=${value}`);
      assert.equal(await follower.client.get("key", { serializable: true }), value);
    }
    await leader.client.put("key", "4");
    assert.deepEqual(await watch.until("key=4"), ["key=1", "key=2", "key=3", "key=4"]);
    assert.equal((await follower.client.status()).raftTerm, raftTerm);
    scene.network.healAll();
    assert.deepEqual(await scene.agreedKeys(), { key: "4" });
  },
};

const unreachableNewcomer: Check = {
  name: "a new member that cannot reach the idle leader stays unready and names its peer port, until that leader dies",
  size: 0,
  async run(scene) {
    const closedUrl = `http://127.0.0.1:${await freePort()}`;
    const leader = await scene.start(undefined, { "initial-advertise-peer-urls": closedUrl });
    const { raftTerm } = await leader.client.status();
    const newcomer = await scene.cluster.newMember();
    const starting = scene.start(newcomer);
    scene.cluster.members.push(newcomer);
    // This spans two of the leader's periodic reads.
    assert.equal(await Promise.race([starting, sleep(25_000)]), undefined, "the new member is ready");
    assert.match(newcomer.server!.log(), new RegExp(`no leader responds on its peer port.*${closedUrl}`));
    await leader.client.put("key", "1");
    assert.equal((await leader.client.status()).raftTerm, raftTerm);
    await leader.kill();
    await starting;
    assert.deepEqual(await scene.agreedKeys(), { key: "1" });
  },
};

/**
 * Cuts `member` from the database while a write to it is in flight, and heals the cut after `other` has
 * written.
 */
async function cutFromLog(
  scene: SharedLogCluster,
  member: ClusterMember,
  other: ClusterMember,
): Promise<void> {
  await member.client.put("key", "old");
  const [strict, patient] = [await Watch.open(member, { requiresLeader: true }), await Watch.open(member)];
  const links = scene.database.linksOf(member.name);
  for (const link of links) link.cut();
  const write = outcomeOf(member.client.put("in flight", "1"));
  await retried(() => other.client.put("key", "new"));
  const read = outcomeOf(readAsClientv3(connect(member), "key"));
  await eventually("the watch that requires a leader ends", () => strict.error !== undefined);
  assert.equal(strict.error!.message, "etcdserver: no leader");
  await assertRedirects(member);
  assert.equal(await isHealthy(member), false);
  assert.equal(await isHealthy(other), true);
  assert.equal(await member.client.get("key", { serializable: true }), "old");
  assert.ok((await read) instanceof GrpcError, "a linearizable read succeeded");
  assert.ok((await write) instanceof GrpcError, "a write succeeded");
  await Promise.all(links.map((link) => link.heal()));
  await patient.until("key=new");
}

const leaderCutFromLog: Check = {
  name: "a leader that is cut from the log is replaced, fails health and ends watches; its late append is shut out",
  size: 2,
  hasLinks: true,
  async run(scene) {
    const [leader, follower] = await scene.roles();
    await cutFromLog(scene, leader, follower);
    assert.deepEqual(await scene.agreedKeys(), { key: "new" });
  },
};

const followerCutFromLog: Check = {
  name: "a follower that is cut from the log fails health and ends watches, and the leader stays",
  size: 2,
  hasLinks: true,
  async run(scene) {
    const [leader, follower] = await scene.roles();
    const { raftTerm } = await leader.client.status();
    await cutFromLog(scene, follower, leader);
    // The write that was in flight may have reached the leader.
    const { "in flight": _, ...keys } = await scene.agreedKeys();
    assert.deepEqual(keys, { key: "new" });
    assert.equal((await leader.client.status()).raftTerm, raftTerm);
  },
};

const lateAppend: Check = {
  name: "a lone member's append that arrives after its read saw nothing is shut out, and its write succeeds",
  size: 1,
  hasLinks: true,
  async run(scene) {
    const [member] = await scene.roles();
    await member.client.put("key", "1");
    const links = scene.database.linksOf(member.name);
    for (const link of links) link.inject("hold");
    await member.client.put("late", "1");
    await member.client.put("late", "2");
    await Promise.all(links.map((link) => link.heal()));
    assert.deepEqual(await scene.agreedKeys(), { key: "1", late: "2" });
  },
};

const deadLink: Check = {
  name: "another member takes over although the leader's link died inside an append",
  size: 2,
  hasLinks: true,
  async run(scene) {
    const [leader, follower] = await scene.roles();
    await leader.client.put("before", "1");
    const links = scene.database.linksOf(leader.name);
    for (const link of links) link.inject("holdCommit");
    const write = outcomeOf(leader.client.put("uncommitted", "1"));
    await scene.waitForBackend("backend_xid IS NOT NULL AND query LIKE '%INSERT INTO%'");
    const startMs = performance.now();
    await leader.kill();
    await retried(() => follower.client.put("after", "1"));
    console.log(`writes resumed after ${Math.round(performance.now() - startMs)} ms`);
    assert.ok((await write) instanceof GrpcError);
    await Promise.all(links.map((link) => link.heal()));
    assert.deepEqual(await scene.agreedKeys(), { before: "1", after: "1" });
  },
};

export const partitions = partOf([
  cutFromEachOther,
  unreachableNewcomer,
  leaderCutFromLog,
  followerCutFromLog,
  lateAppend,
  deadLink,
]);
