/** Scenarios for `--initial-cluster-state auto`: one test for each safety property. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LostDataError } from "../../../src/lib/lost-data-error.ts";
import { runAlone } from "../auto-starts.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

const limitMs = 60_000;

async function startCluster(seed: number, size = 3): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, size, isAuto: true });
  cluster.startAll();
  await cluster.until("all to vote", () => cluster.members.every(isVoter));
  return cluster;
}

/** Whether a member considers itself a started voter. */
function isVoter({ server }: SimMember): boolean {
  const local = server?.cluster.member(server.cluster.localId);
  return local !== undefined && !local.isLearner && local.clientUrls.length > 0;
}

const others = (cluster: SimCluster, member: SimMember) =>
  cluster.members.filter((other) => other !== member);

/** Starts a member whose disk has lost its last acknowledged writes. Returns it with its previous ID. */
async function startRolledBack(cluster: SimCluster) {
  const member = others(cluster, cluster.leader!)[0]!;
  member.crash("kill");
  member.keepImage();
  member.start();
  await cluster.until("it to vote", () => isVoter(member));
  await new ClusterClient(cluster).put(cluster.leader!, "a", "1");
  await cluster.run(1_000);
  const { id } = member;
  member.crash("kill");
  member.rollBack();
  member.start();
  return { member, id };
}

describe("members with --initial-cluster-state auto", { timeout: limitMs }, () => {
  it("bootstrap a cluster with a unique ID once all are running", async () => {
    const cluster = new SimCluster({ seed: 1, size: 3, isAuto: true });
    const [first, second, third] = cluster.members;
    first!.start();
    second!.start();
    await cluster.run(10_000);
    assert.equal(cluster.servers.length, 0);
    third!.start();
    await cluster.until("a leader", () => cluster.leader !== undefined);
    const again = await startCluster(2);
    await again.until("a leader", () => again.leader !== undefined);
    const idOf = ({ leader }: SimCluster) => leader!.server!.cluster.id;
    assert.notEqual(idOf(cluster), idOf(again));
  });

  it("wait for unmounted disks instead of bootstrapping again", async () => {
    const cluster = await startCluster(3);
    const [witness, ...without] = cluster.members;
    await new ClusterClient(cluster).put(cluster.leader!, "a", "1");
    for (const member of cluster.members) member.crash("power");
    for (const member of without) {
      member.unmount();
      member.start();
    }
    await cluster.run(20_000);
    assert.deepEqual(cluster.servers, [], "two empty data directories formed a cluster");
    witness!.start();
    await cluster.run(20_000);
    assert.deepEqual(
      cluster.servers,
      [witness!.server],
      "one member with data formed a cluster with empty ones",
    );
    assert.equal(cluster.leader, undefined);
    for (const member of without) {
      member.crash("kill");
      member.mount();
      member.start();
    }
    await cluster.until("a leader", () => cluster.leader !== undefined);
    assert.equal(await new ClusterClient(cluster).get(cluster.leader!, "a"), "1");
  });

  it("do not bootstrap again while members that joined later have data", async () => {
    const cluster = await startCluster(12);
    const initialMembers = [...cluster.members];
    const { initialCluster } = initialMembers[0]!;
    for (const name of ["g1", "g2"]) {
      const member = cluster.grow(name);
      member.start();
      await cluster.until(`${name} to vote`, () => isVoter(member));
    }
    await new ClusterClient(cluster).put(cluster.leader!, "a", "1");
    for (const member of cluster.members) member.crash("kill");
    for (const member of initialMembers) {
      member.loseDisk();
      member.initialCluster = initialCluster;
    }
    cluster.startAll();
    await cluster.run(10_000);
    assert.deepEqual(
      initialMembers.map(({ server }) => server),
      [undefined, undefined, undefined],
    );
  });

  it("do not bootstrap again while one has corrupt data", async () => {
    const cluster = await startCluster(4);
    const [corrupt, ...lost] = cluster.members;
    for (const member of cluster.members) member.crash("kill");
    corrupt!.startError = new LostDataError("corrupt");
    for (const member of lost) member.loseDisk();
    cluster.startAll();
    await cluster.run(20_000);
    assert.deepEqual(cluster.servers, []);
  });

  it("rejoin under a new ID after losing a disk, and vote once caught up", async () => {
    const cluster = await startCluster(5);
    await new ClusterClient(cluster).put(cluster.leader!, "a", "1");
    const member = cluster.members[1]!;
    const { id } = member;
    member.crash("kill");
    member.loseDisk();
    member.start();
    await cluster.until("it to vote", () => isVoter(member));
    assert.notEqual(member.id, id);
    for (const { server } of cluster.members) {
      assert.equal(server!.cluster.members().length, 3);
      assert.ok(server!.cluster.isRemoved(id!));
    }
  });

  it("are not replaced while another replacement is in progress", async () => {
    const cluster = await startCluster(6, 5);
    const leader = cluster.leader!;
    const [first, second] = others(cluster, leader);
    first!.crash("kill");
    first!.loseDisk();
    first!.start();
    await cluster.until("the first to be added", () =>
      leader.server!.cluster.members().some(({ isLearner }) => isLearner),
    );
    first!.crash("kill");
    second!.crash("kill");
    const { id } = second!;
    second!.loseDisk();
    second!.start();
    await cluster.run(20_000);
    assert.equal(leader.server!.cluster.isRemoved(id!), false);
    first!.start();
    await cluster.until("both to vote", () => isVoter(first!) && isVoter(second!));
  });

  it("are not replaced by a leader without a quorum, and can resume with their disks", async () => {
    const cluster = await startCluster(11);
    const leader = cluster.leader!;
    const [away, other] = others(cluster, leader);
    const { id } = away!;
    away!.crash("power");
    away!.unmount();
    away!.start();
    // Crash the third member just before the leader stops waiting for the old one, so that the leader has not
    // yet noticed its loss of quorum.
    await cluster.run(1_980);
    other!.crash("kill");
    await cluster.run(1_000);
    away!.crash("power");
    away!.mount();
    away!.start();
    await cluster.until("it to vote again", () => isVoter(away!) && cluster.leader !== undefined);
    await cluster.run(5_000);
    assert.equal(away!.server?.cluster.isRemoved(id!), false);
  });

  it("catch up under the same ID after a disk rollback", async () => {
    const cluster = await startCluster(7);
    const { member, id } = await startRolledBack(cluster);
    await cluster.until("it to recover", () => member.isUp && !member.node!.isRecovering);
    assert.equal(member.id, id);
    assert.equal(await new ClusterClient(cluster).get(member, "a", true), "1");
  });

  it("remember a disk rollback after the leader that reported it is gone", async () => {
    const cluster = await startCluster(7);
    const { member } = await startRolledBack(cluster);
    await cluster.until("it to start", () => member.isUp);
    for (const one of [member, cluster.leader!]) one.crash("power");
    member.start();
    await cluster.run(10_000);
    assert.equal(cluster.leader?.name, undefined);
  });

  it("do not evict a running member when another host has the same name", async () => {
    const cluster = await startCluster(8);
    const member = others(cluster, cluster.leader!)[0]!;
    const { id } = member;
    const twin = cluster.twin(member, "http://twin:2380");
    twin.start();
    await cluster.run(20_000);
    assert.equal(member.id, id);
    assert.equal(twin.server, undefined);
    // Once the first host is down, the second replaces it permanently.
    member.crash("power");
    await cluster.until("the twin to vote", () => isVoter(twin));
    member.start();
    await cluster.run(20_000);
    assert.ok(isVoter(twin));
    assert.equal(member.server, undefined);
  });

  it("keep running after their removal until their peers have applied it", async () => {
    const cluster = await startCluster(10, 4);
    // Membership changes require all members to have been connected for a few seconds.
    await cluster.run(6_000);
    const [leaving, unaware] = others(cluster, cluster.leader!);
    const id = leaving!.id!;
    for (const member of others(cluster, unaware!)) {
      cluster.network.cut(unaware!, member);
      cluster.network.cut(member, unaware!);
    }
    let hasLeft = false;
    void leaving!.server!.log.reconfiguration!.remove(id).then(() => {
      hasLeft = true;
    });
    await cluster.until("its removal", () => cluster.leader?.server?.cluster.isRemoved(id) === true);
    await cluster.run(500);
    assert.ok(leaving!.isUp && !hasLeft);
    cluster.network.heal();
    await cluster.until("the response", () => hasLeft);
    assert.ok(unaware!.server!.cluster.isRemoved(id));
    await cluster.until("its process to exit", () => !leaving!.isRunning);
  });

  it("reconnect after all have swapped addresses", async () => {
    const cluster = await startCluster(9);
    await new ClusterClient(cluster).put(cluster.leader!, "a", "1");
    const urls = cluster.members.map(({ peerUrl }) => peerUrl);
    for (const member of cluster.members) member.crash("power");
    const moved = cluster.members.map(({ name }, at) => [name, urls[(at + 1) % urls.length]!] as const);
    cluster.moveAll(new Map(moved));
    cluster.startAll();
    const isRecorded = ({ server, peerUrl }: SimMember) =>
      server?.cluster.member(server.cluster.localId)?.peerUrls.join() === peerUrl;
    await cluster.until("the new addresses to be recorded", () => cluster.members.every(isRecorded));
    assert.equal(await new ClusterClient(cluster).get(cluster.leader!, "a"), "1");
  });
});

describe("members that each ran as a single-member cluster", { timeout: limitMs }, () => {
  it("do not take over from the one that was serving when it restarts", async () => {
    const cluster = new SimCluster({ seed: 1, size: 2, isAuto: true });
    const [newcomer, serving] = cluster.members as [SimMember, SimMember];
    // The newcomer has the longer log, and its name sorts first.
    await runAlone(cluster, [newcomer, newcomer, newcomer, serving]);
    const { initialCluster } = serving;
    serving.initialCluster = new Map([[serving.name, [serving.peerUrl]]]);
    cluster.startAll();
    await cluster.run(3_000);
    for (const member of cluster.members) member.crash("kill");
    serving.initialCluster = initialCluster;
    cluster.startAll();
    await cluster.run(5_000);
    assert.equal(newcomer.server, undefined);
    assert.equal(await new ClusterClient(cluster).get(serving, "owner"), serving.name);
  });

  it("report split brain if both run anyway, until one is stopped", async () => {
    const cluster = new SimCluster({
      seed: 2,
      size: 2,
      isAuto: true,
      hooks: {
        patchAuto: (inputs) => ({
          ...inputs,
          patchStart: (start) => ({ ...start, validate: async () => {} }),
        }),
      },
    });
    const [kept, stopped] = cluster.members as [SimMember, SimMember];
    await runAlone(cluster, cluster.members);
    cluster.startAll();
    await cluster.until("both to report it", () =>
      cluster.members.every(({ auto }) => auto.monitor?.splitBrain !== undefined),
    );
    assert.match(kept.auto.monitor!.splitBrain!, /^m2 \(http:\/\/m2:2380\) has other data/);
    stopped.crash("kill");
    await cluster.until("the report to clear", () => kept.auto.monitor!.splitBrain === undefined);
  });
});
