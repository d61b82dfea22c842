/** Two members and a witness that is 50 ms away, with default timeouts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ConfChangeType } from "../../../src/codec/conf-change.ts";
import { noBytes } from "../../../src/lib/bytes.ts";
import { bytesOf } from "../clients/workload.ts";
import { type SimCluster, urlOf } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { healthyLink } from "../world/sim-witness.ts";
import { logOf, SimWitnessedCluster, solo, stall, started, witnessOf } from "./sim-witnessed-cluster.ts";

const roles = ["leader", "follower"] as const;

const failures: Record<string, (victim: SimMember, other: SimMember, cluster: SimCluster) => void> = {
  "loses power": (victim) => victim.crash("power"),
  "is suspended": (victim) => victim.clock!.freeze(),
  "has a stalled disk": (victim) => stall(victim, 8_000),
  "is cut off": (victim, other, { network, witness }) => {
    network.cut(victim, other);
    network.cut(other, victim);
    witness!.cutOff.add(victim);
  },
};

describe("a pair with a witness", () => {
  for (const [failure, inject] of Object.entries(failures)) {
    for (const role of roles) {
      it(`resumes writes within 2 s when the ${role} ${failure}, and becomes redundant again`, async () => {
        const { pair, cluster, client, witness, leader, follower } = await started(failure.length);
        const [victim, other] = role === "leader" ? [leader, follower] : [follower, leader];
        inject(victim, other, cluster);
        const pauseMs = await pair.pauseMs(other);
        assert.ok(pauseMs < 2_000, `${pauseMs} ms`);
        assert.equal(await client.get(other, "a"), "1");
        await client.put(other, "a", "2");
        cluster.network.heal();
        witness.cutOff.clear();
        victim.clock!.thaw();
        stall(victim, 1);
        victim.start();
        await pair.redundant();
        other.crash("power");
        assert.ok((await pair.pauseMs(victim)) < 2_500);
        assert.equal(await client.get(victim, "a"), "2");
      });
    }
  }

  for (const role of roles) {
    it(`does not wait for a timeout when the ${role} stops`, async () => {
      const { pair, client, leader, follower } = await started();
      const [victim, other] = role === "leader" ? [leader, follower] : [follower, leader];
      await client.wait(victim.stop());
      assert.ok((await pair.pauseMs(other)) < 200);
    });
  }

  it("keeps a leader that is briefly silent while its port refuses connections", async () => {
    const { cluster, leader, follower } = await started();
    const { term } = leader.node!;
    leader.clock!.freeze();
    logOf(follower).reportDown(leader.id!);
    await cluster.run(600);
    leader.clock!.thaw();
    await cluster.run(3_000);
    assert.deepEqual([cluster.leader?.id, follower.node!.term], [leader.id, term]);
  });

  it("lets either member start alone after both have stopped together", async () => {
    const { cluster, client, witness } = await started();
    await client.wait(Promise.all(cluster.members.map((member) => member.stop())));
    assert.equal(witness.record!.term, 0);
  });

  it("keeps its leader when both disks stall, or when the witness is unreachable", async () => {
    const { cluster, client, witness, leader } = await started();
    const { term } = leader.node!;
    for (const member of cluster.members) stall(member, 2_500);
    await client.put(leader, "a", "2");
    for (const member of cluster.members) witness.cutOff.add(member);
    stall(leader, 1);
    await client.put(leader, "a", "3");
    assert.deepEqual([cluster.leader, leader.node!.term], [leader, term]);
  });

  it("stays solo instead of holding elections while the follower's disk keeps stalling", async () => {
    const { cluster, client, leader, follower } = await started();
    const { term } = leader.node!;
    for (let round = 0; round < 12; round++) {
      stall(follower, 1_500);
      await client.put(leader, "a", "2");
      stall(follower, 1);
      await cluster.run(7_000);
    }
    assert.ok(leader.node!.term - term <= 10, `${leader.node!.term - term} elections`);
    await cluster.until("redundancy", () => witnessOf(follower).status.canTakeOver, 10_000);
  });

  it("fails over through a witness that is slower than the election timeout", async () => {
    const { pair, witness, leader, follower } = await started();
    witness.link = { ...healthyLink, oneWayMs: 1_200 };
    leader.crash("power");
    assert.ok((await pair.pauseMs(follower)) < 8_000);
  });

  it("fails over through a witness that needs longer than a request's first timeout", async () => {
    const { pair, cluster, witness, leader, follower } = await started();
    witness.link = { ...healthyLink, oneWayMs: 3_000 };
    leader.crash("power");
    await cluster.run(40_000);
    assert.ok((await pair.pauseMs(follower)) < 1_000);
  });

  it("pairs again between the stalls of a disk that stalls once a minute", async () => {
    const { cluster, client, leader, follower } = await started();
    for (let round = 0; round < 9; round++) {
      stall(follower, 1_500);
      await client.put(leader, "a", "2");
      stall(follower, 1);
      await cluster.run(60_000);
      assert.ok(witnessOf(follower).status.canTakeOver, `round ${round}`);
    }
  });

  it("keeps the writes that one disk has lost in a power failure, although that member boots first", async () => {
    const { pair, cluster, client, leader, follower } = await started();
    follower.keepImage();
    await client.put(leader, "a", "2");
    for (const member of cluster.members) member.crash("power");
    assert.ok(follower.rollBack());
    follower.start();
    await cluster.run(8_000);
    leader.start();
    await pair.redundant();
    assert.equal(await client.get(follower, "a"), "2");
  });

  it("restarts a solo leader once it has waited for its peer", async () => {
    const { pair, cluster, leader } = await solo();
    leader.crash("power");
    leader.start();
    await cluster.run(10_000);
    assert.ok((await pair.pauseMs(leader)) < 3_000);
  });

  it("reports a witness that can be read but not written, and retries it less and less often", async () => {
    const { pair, cluster, client, witness, leader, follower } = await started();
    witness.isFull = true;
    for (const { problem } of await client.wait(witnessOf(leader).inspect()))
      assert.match(problem ?? "", /space exceeded/);
    leader.crash("power");
    await cluster.run(300_000);
    const { requests } = witness;
    await cluster.run(60_000);
    assert.ok(witness.requests - requests <= 12, `${witness.requests - requests} requests`);
    witness.isFull = false;
    assert.ok((await pair.pauseMs(follower)) < 10_000);
  });

  it("sends the witness nothing while it is healthy, and does not list it", async () => {
    const { cluster, client, witness, leader } = await started();
    const { requests } = witness;
    await cluster.run(65_000);
    assert.equal(witness.requests, requests);
    assert.equal((await client.call(leader, "memberList", {})).members.length, 2);
  });

  it("notices soon that the witness is reachable again", async () => {
    const { cluster, client, witness, follower } = await started();
    witness.cutOff.add(follower);
    assert.equal((await client.wait(witnessOf(follower).inspectHere())).isReachable, false);
    witness.cutOff.clear();
    await cluster.until("a successful read", () => witnessOf(follower).status.isReachable, 10_000);
  });

  it("does not advise --force-new-cluster to a member that follows its solo peer", async () => {
    const { pair, cluster, follower } = await solo();
    follower.start();
    await cluster.run(2_000);
    assert.match(witnessOf(follower).status.problem!, /^it is catching up(?!.*force)/);
    await pair.redundant();
  });

  it("keeps a stale member from serving, and says why", async () => {
    const { pair, cluster, client, witness, leader, follower } = await solo();
    leader.crash("power");
    follower.start();
    await cluster.run(3_000);
    const { requests } = witness;
    await assert.rejects(client.get(follower, "a"));
    assert.equal(witness.requests, requests);
    const reason = new RegExp(`${leader.name} .* led alone in term \\d+.*--force-new-cluster`);
    assert.match(logOf(follower).problem!, reason);
    pair.assertLogged(reason);
    leader.start();
    await pair.redundant();
    assert.equal(await client.get(follower, "a"), "2");
  });

  it("does not elect the former holder after --force-new-cluster on its peer", async () => {
    const { pair, cluster, client, leader, follower } = await solo();
    leader.crash("power");
    follower.forcesNewCluster = true;
    follower.start();
    await pair.pauseMs(follower);
    assert.equal(await client.get(follower, "a"), "1");
    assert.deepEqual(follower.node!.confState.voters, [follower.id]);
    cluster.network.cut(leader, follower);
    leader.start();
    await cluster.run(15_000);
    assert.equal(await pair.pauseMs(leader), Number.POSITIVE_INFINITY);
  });

  it("grants nothing without its record, and replaces it once both members run", async () => {
    const { pair, cluster, client, witness, leader, follower } = await solo();
    const { id } = witness.record!;
    leader.crash("power");
    witness.stored = undefined;
    follower.start();
    assert.equal(await pair.pauseMs(follower), Number.POSITIVE_INFINITY);
    pair.assertLogged(/record was deleted/);
    leader.start();
    await pair.redundant();
    assert.notEqual(cluster.witness!.record!.id, id);
    assert.equal(await client.get(follower, "a"), "2");
  });

  for (const [verb, isNoticed] of [
    ["noticed", true],
    ["not noticed", false],
  ] as const) {
    it(`restarts a solo leader that has ${verb} the loss of its record`, async () => {
      const { pair, cluster, client, witness, leader, follower } = await solo();
      const { id } = witness.record!;
      witness.stored = undefined;
      if (isNoticed) await client.wait(witnessOf(leader).inspectHere());
      await cluster.run(1_000);
      leader.crash("power");
      leader.start();
      await cluster.run(10_000);
      assert.ok((await pair.pauseMs(leader)) < 3_000);
      follower.start();
      await cluster.until("a new witness", () => cluster.witness!.record?.id !== id);
      await pair.redundant();
    });
  }

  for (const isReachable of [true, false]) {
    it(`restarts an idle solo leader that was shut down while its ${isReachable ? "record" : "hub"} was lost`, async () => {
      const { pair, cluster, client, witness, leader, follower } = await started();
      follower.crash("power");
      await cluster.run(4_000);
      witness.stored = undefined;
      if (!isReachable) witness.cutOff.add(leader);
      await client.wait(leader.stop());
      witness.cutOff.clear();
      leader.start();
      await cluster.run(10_000);
      assert.ok((await pair.pauseMs(leader)) < 3_000);
    });
  }

  it("does not let an old image of a solo leader bring back a replaced witness", async () => {
    const { pair, cluster, client, witness, leader, follower } = await solo();
    leader.keepImage();
    follower.start();
    await pair.redundant();
    witness.stored = undefined;
    await client.wait(witnessOf(leader).inspect());
    await pair.redundant();
    for (const member of cluster.members) member.crash("power");
    leader.rollBack();
    leader.start();
    await cluster.run(10_000);
    assert.equal(await pair.pauseMs(leader), Number.POSITIVE_INFINITY);
  });

  it("does not elect a stale member from a restored store", async () => {
    const { pair, cluster, witness, leader, follower } = await started();
    const { stored } = witness;
    follower.crash("power");
    await pair.pauseMs(leader);
    leader.crash("power");
    Object.assign(witness, { stored, storeId: "restored" });
    follower.start();
    await cluster.run(10_000);
    assert.equal(await pair.pauseMs(follower), Number.POSITIVE_INFINITY);
  });

  it("does not elect a member from a record that names no store", async () => {
    const { pair, cluster, witness, leader, follower } = await started();
    const stored = witness.stored!;
    follower.crash("power");
    await pair.pauseMs(leader);
    leader.crash("power");
    const value = JSON.stringify({ ...JSON.parse(stored.value), store: undefined });
    witness.stored = { ...stored, value };
    follower.start();
    await cluster.run(10_000);
    assert.equal(await pair.pauseMs(follower), Number.POSITIVE_INFINITY);
  });

  for (const gapMs of [0, 30, 300, 3_000]) {
    for (const role of roles) {
      it(`starts the ${role} alone after it was shut down ${gapMs} ms before its peer`, async () => {
        const { pair, cluster, client, leader, follower } = await started();
        const [first, second] = role === "leader" ? [leader, follower] : [follower, leader];
        await client.call(leader, "grant", { ID: 5n, TTL: 600n });
        await cluster.run(2_000);
        await client.wait(first.stop());
        await cluster.run(gapMs);
        if (gapMs > 100) assert.equal(await client.get(second, "a"), "1");
        await client.wait(second.stop());
        first.start();
        await cluster.run(12_000);
        await client.put(first, "a", "2");
        second.start();
        await pair.redundant();
        assert.equal(await client.get(second, "a"), "2");
      });
    }
  }

  it("does not start the stale member after its peer has written and shut down", async () => {
    const { pair, cluster, client, leader, follower } = await solo();
    await client.wait(leader.stop());
    follower.start();
    await cluster.run(10_000);
    assert.equal(await pair.pauseMs(follower), Number.POSITIVE_INFINITY);
  });

  for (const cause of ["the follower flaps", "the leader changes"]) {
    it(`keeps a renewed lease while ${cause}, and expires an abandoned one afterwards`, async () => {
      const { cluster, client, follower } = await started();
      for (const ID of [5n, 6n]) {
        await client.call(cluster.leader!, "grant", { ID, TTL: 20n });
        await client.call(cluster.leader!, "put", { key: bytesOf(`${ID}`), value: bytesOf("1"), lease: ID });
      }
      const renew = async () => {
        await cluster.until("a leader", () => cluster.leader !== undefined);
        assert.equal(await client.keepAlive(cluster.leader!, 6n), 20);
      };
      const transfer = (leader: SimMember) => {
        const next = cluster.members.find((member) => member !== leader)!;
        return client.wait(logOf(leader).transferLeadership(next.id!));
      };
      const flap = (leader: SimMember) => {
        if (!leader.node!.isSolo) follower.clock!.freeze();
      };
      const disturb = cause === "the leader changes" ? transfer : flap;
      for (let round = 0; round < 10; round++) {
        await disturb(cluster.leader!);
        await cluster.run(1_500);
        follower.clock!.thaw();
        await cluster.run(1_000);
        await renew();
        await cluster.until("a leader", () => cluster.leader !== undefined);
      }

      // The last change of leader has started the TTL again.
      for (let round = 0; round < 4; round++) {
        await cluster.run(8_000);
        await renew();
      }
      assert.equal(await client.get(cluster.leader!, "5"), undefined);
      assert.equal(await client.get(cluster.leader!, "6"), "1");
    });
  }

  it("reports no split brain if the store forgets the vote after a release, and writes it again", async () => {
    const { pair, cluster, client, witness, leader, follower } = await started();
    await client.wait(leader.stop());
    await cluster.run(1_000);
    await client.wait(follower.stop());
    witness.forgets = true;
    leader.start();
    await cluster.run(15_000);
    await client.put(leader, "a", "2");
    assert.doesNotMatch((await client.wait(witnessOf(leader).inspectHere())).problem!, /split brain/);
    witness.forgets = false;
    await cluster.run(30_000);
    leader.crash("power");
    follower.start();
    await cluster.run(10_000);
    assert.equal(await pair.pauseMs(follower), Number.POSITIVE_INFINITY);
  });

  it("deletes a record that was rolled back", async () => {
    const { pair, client, witness, leader, follower } = await started();
    const { stored } = witness;
    follower.crash("power");
    await pair.pauseMs(leader);
    witness.stored = stored;
    await client.wait(witnessOf(leader).inspect());
    assert.notEqual(witness.stored, stored);
    follower.start();
    await pair.redundant();
  });

  it("shares its location with another cluster that has the same member IDs", async () => {
    const { pair, cluster, client, witness, leader, follower } = await started();
    const foreign = { ...witness.record, id: "1" };
    witness.stored = { value: JSON.stringify(foreign), version: "x" };
    await client.wait(witnessOf(leader).inspect());
    await cluster.run(5_000);
    leader.crash("power");
    assert.ok((await pair.pauseMs(follower)) < 2_000);
    assert.deepEqual(JSON.parse(witness.stored.value).others, [foreign]);
  });

  const obstacles: [RegExp, (cluster: SimCluster) => void][] = [
    [/ignores conditional writes/, ({ witness }) => Object.assign(witness!, { ignoresConditions: true })],
    [/--witness/, ({ witness, members }) => witness!.unconfigured.add(members[0]!)],
    [/two concurrent conditional writes/, ({ witness }) => Object.assign(witness!, { raceMs: 5 })],
    [
      /holds other data/,
      ({ witness }) => Object.assign(witness!, { stored: { value: "null", version: "x" } }),
    ],
  ];
  for (const [reason, prepare] of obstacles) {
    it(`adds no witness, and reports: ${reason.source}`, async () => {
      const { cluster, client } = new SimWitnessedCluster();
      prepare(cluster);
      const { stored } = cluster.witness!;
      cluster.startAll();
      await cluster.until("a leader", () => cluster.leader !== undefined);
      await cluster.run(3_000);
      const views = await client.wait(witnessOf(cluster.leader!).inspect());
      assert.match(views.map(({ problem }) => problem).join(), reason);
      assert.equal(cluster.leader!.node!.confState.voters.length, 2);
      assert.deepEqual(cluster.witness!.stored, stored);
    });
  }

  it("does not involve a learner", async () => {
    const { cluster, client, witness, leader } = await started();
    await cluster.run(5_000);
    await client.call(leader, "memberAdd", { peerURLs: [urlOf("m3")], isLearner: true });
    const learner = cluster.join("m3", new Map(["m1", "m2", "m3"].map((name) => [name, [urlOf(name)]])));
    learner.start();
    await cluster.until("the learner to catch up", () => learner.server?.isLearner === true);
    await cluster.run(1_000);
    const views = await client.wait(witnessOf(learner).inspect());
    // It exports no metrics then.
    assert.equal(witnessOf(learner).status.location, undefined);
    await client.wait(learner.stop());
    await cluster.run(1_000);
    assert.equal(witness.record!.term, 0);
    assert.deepEqual(
      views.map(({ canTakeOver }) => canTakeOver),
      [true, true],
    );
  });

  it("rejects a third voter until the witness is removed", async () => {
    const { cluster, client, witness, follower } = await started();
    await cluster.run(5_000);
    const peerURLs = [urlOf("m3")];
    await assert.rejects(client.call(follower, "memberAdd", { peerURLs }), /ctl witness remove/);
    const { member } = await client.call(follower, "memberAdd", { peerURLs, isLearner: true });
    await assert.rejects(client.call(follower, "memberPromote", { ID: member!.ID }), /ctl witness remove/);
    await client.call(follower, "memberRemove", { ID: member!.ID });
    await client.wait(witnessOf(follower).remove());
    await cluster.run(5_000);
    assert.deepEqual([witness.stored, follower.node!.confState.voters.length], [undefined, 2]);
    await client.call(follower, "memberAdd", { peerURLs });
  });

  it("removes neither the solo leader nor its witness, but its dead peer", async () => {
    const { pair, cluster, client, witness, leader, follower } = await solo();
    await assert.rejects(client.call(leader, "memberRemove", { ID: leader.id! }), /could not lead alone/);
    await assert.rejects(client.wait(witnessOf(leader).remove()), /for its quorum/);
    await client.call(leader, "memberRemove", { ID: follower.id! });
    await cluster.until("the record's deletion", () => witness.stored === undefined);
    leader.crash("power");
    leader.start();
    await pair.pauseMs(leader);
    assert.equal(await client.get(leader, "a"), "2");
  });

  for (const role of roles) {
    it(`continues as one member when the running ${role} is removed`, async () => {
      const { pair, cluster, client, witness, leader, follower } = await started();
      const [victim, other] = role === "leader" ? [leader, follower] : [follower, leader];
      await cluster.run(5_000);
      await client.call(other, "memberRemove", { ID: victim.id! });
      assert.ok((await pair.pauseMs(other)) < 1_000);
      await cluster.until("the record's deletion", () => witness.stored === undefined);
    });

    it(`replaces the ${role}'s lost disk with \`auto\`, and keeps a lease`, async () => {
      const { pair, client, leader, follower } = await started(1, true);
      const [victim, other] = role === "leader" ? [leader, follower] : [follower, leader];
      await client.call(other, "grant", { ID: 5n, TTL: 60n });
      await client.call(other, "put", { key: bytesOf("leased"), value: bytesOf("1"), lease: 5n });
      victim.crash("power");
      victim.loseDisk();
      victim.start();
      await pair.redundant();
      other.crash("power");
      await pair.pauseMs(victim);
      assert.equal(await client.get(victim, "leased"), "1");
      assert.equal(await client.keepAlive(victim, 5n), 60);
    });
  }

  it("does not let a member that is being removed lock its peer out", async () => {
    const { pair, cluster, leader, follower } = await started();
    await cluster.run(5_000);
    const { lastIndex } = follower.node!;
    logOf(leader)
      .reconfiguration.remove(follower.id!)
      .catch(() => {});
    while (follower.node!.lastIndex === lastIndex) await cluster.run(0.1);
    leader.crash("kill");
    await cluster.run(4_000);
    follower.crash("power");
    leader.start();
    await cluster.run(10_000);
    assert.ok((await pair.pauseMs(leader)) < 3_000);
  });

  it("keeps one member if both are removed at once", async () => {
    const { pair, cluster, witness, leader, follower } = await started();
    await cluster.run(5_000);
    const node = leader.node!;
    const { lastIndex } = node;
    logOf(leader)
      .reconfiguration.remove(follower.id!)
      .catch(() => {});
    while (node.lastIndex === lastIndex) await cluster.run(0.1);

    // The second removal has passed its checks, and is due before the witness has made the leader solo.
    witness.cutOff.add(leader);
    while (node.confState.voters.includes(follower.id!)) await cluster.run(0.1);
    node.proposeConfChange({ id: 0n, type: ConfChangeType.removeNode, nodeId: leader.id!, context: noBytes });
    await cluster.run(5_000);

    witness.cutOff.clear();
    assert.ok((await pair.pauseMs(leader)) < 10_000);
  });

  it("does not elect a solo leader that has lost its WAL's tail, and keeps what its store has", async () => {
    const { pair, cluster, client, leader, follower } = await solo();
    leader.keepImage();
    await client.put(leader, "a", "3");
    await cluster.run(1_000);
    leader.crash("kill");
    leader.rollBackWal();
    const { record } = cluster.witness!;
    leader.start();
    assert.equal(await pair.pauseMs(leader), Number.POSITIVE_INFINITY);
    assert.deepEqual(cluster.witness!.record, record);
    pair.assertLogged(/lost the end of its WAL after it led alone/);
    follower.start();
    await pair.redundant();
    assert.equal(await client.get(follower, "a"), "3");
  });

  it("waits for an operator when the solo leader's disk is lost", async () => {
    const { pair, cluster, leader, follower } = await solo(true);
    leader.crash("power");
    leader.loseDisk();
    cluster.startAll();
    assert.equal(await pair.pauseMs(follower), Number.POSITIVE_INFINITY);
    assert.equal(leader.server, undefined);
  });
});
