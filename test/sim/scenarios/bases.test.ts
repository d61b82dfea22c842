/** Members lose their databases or parts of their WALs, and no intact leader is left. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { GrpcCode } from "../../../src/codec/errors/etcd-error.ts";
import { jumpRevisions, type RaftIndex } from "../../../src/lib/ids.ts";
import { isLostData } from "../../../src/recovery/failure.ts";
import { membershipBuckets } from "../../../src/state/membership/cluster.ts";
import { BackendCorruptError } from "../../../src/storage/backend/errors.ts";
import { frameStarts } from "../../../src/storage/wal/testing/small-log.ts";
import type { DurableStore, StoreImage } from "../world/durable-store.ts";
import { SimBackup } from "../world/sim-backup.ts";
import type { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { type ClusterClient, startedCluster } from "./cluster-client.ts";
import { logOf, started } from "./sim-witnessed-cluster.ts";

/** The WAL soon loses its first segments, so that it needs a peer's database. */
const settings = { snapshotCount: 10, retainedBytesMax: 0 };
const segmentsOf = ({ disk }: SimMember) => disk.paths().filter((path) => path.endsWith(".wal"));

/** Resolves with the last revision. */
async function write(client: ClusterClient, member: SimMember, key: string, count: number): Promise<number> {
  let revision = 0;
  for (let left = count; left > 0; left--)
    revision = Number((await client.put(member, key, `${left}`.padEnd(1_000))).header!.revision);
  return revision;
}

const hasLastWrite = async (client: ClusterClient, member: SimMember, key: string) =>
  (await client.get(member, key))?.trim() === "1";

function tearDatabase(member: SimMember): void {
  member.crash("power");
  member.startError = new BackendCorruptError("store", "page", "corrupt");
}

/** Corrupts the frame that is `back` frames before the end of the WAL. */
function corruptFrame(member: SimMember, back: number): void {
  member.crash("power");
  const path = segmentsOf(member).at(-1)!;
  const content = member.disk.contentOf(path).slice();
  content[frameStarts(content).at(-back)! + 32]! ^= 1;
  member.disk.put(path, content);
}

async function untilRecovered(cluster: SimCluster): Promise<void> {
  const hasRecovered = ({ isUp, node }: SimMember) => isUp && !node!.isRecovering;
  await cluster.until("a recovery", () => !!cluster.leader && cluster.members.every(hasRecovered), 60_000);
}

/** One follower lacks the writes of the key "late", and has no leader. The other two members are down. */
async function withLaggingFollower() {
  const world = await startedCluster({ isAuto: true, settings });
  const { cluster, client, leader, followers } = world;
  await write(client, leader, "early", 150);
  await cluster.run(10_000);
  assert.doesNotMatch(segmentsOf(leader)[0]!, /-0+1\.wal$/);

  const [lagging, current] = followers;
  lagging.crash("kill");
  const revision = await write(client, leader, "late", 5);
  const { lastIndex } = leader.node!;
  for (const member of [leader, current]) member.crash("power");
  return { ...world, lagging, current, revision, lastIndex };
}

describe("a member without a database", { timeout: 120_000 }, () => {
  it("keeps its ID, and applies its WAL to the database of a peer that lags", async () => {
    const { cluster, client, leader, lagging, current, revision } = await withLaggingFollower();
    const ids = cluster.members.map(({ id }) => id);
    for (const member of [leader, current]) tearDatabase(member);
    cluster.startAll();

    await untilRecovered(cluster);
    assert.ok(await hasLastWrite(client, lagging, "late"));
    assert.equal(await write(client, lagging, "next", 1), revision + 1);
    assert.deepEqual(
      cluster.members.map(({ id }) => id),
      ids,
    );
  });

  const damages: [string, Partial<StoreImage>][] = [
    ["has lost its members", { corruptBucket: membershipBuckets.members }],
    ["has a stale page", { staleKey: "early", hasRebooted: true }],
  ];
  for (const [name, damage] of damages) {
    it(`takes a base that ends before its old database, if that ${name}`, async () => {
      const { cluster, client, leader } = await startedCluster({ isAuto: true });
      await write(client, leader, "early", 5);
      await write(client, leader, "late", 20);
      await cluster.run(1_000);
      for (const member of cluster.members) member.crash("kill");

      for (const member of cluster.members) {
        Object.assign(member.images.stores[0]!, damage);
        for (let count = 0; count < 10; count++) cutLastFrame(member);
      }
      cluster.startAll();

      await untilRecovered(cluster);
      assert.ok(await hasLastWrite(client, leader, "early"));
    });
  }

  it("prefers a peer's database to an empty one, which needs the whole WAL in memory", async () => {
    const { cluster, client, leader, followers } = await startedCluster({ isAuto: true });
    await write(client, leader, "key", 5);
    assert.match(segmentsOf(leader)[0]!, /-0+1\.wal$/);

    for (const member of [leader, followers[0]]) tearDatabase(member);
    for (const member of [leader, followers[0]]) member.start();

    await untilRecovered(cluster);
    assert.ok(cluster.messages.has("checking the database for a member that has lost its own"));
    assert.ok(await hasLastWrite(client, leader, "key"));
  });

  it("takes a base if the leader cannot commit, because its other follower waits for this member", async () => {
    const { cluster, client, leader, followers } = await startedCluster({ isAuto: true });
    await write(client, leader, "key", 20);
    const [recovering, torn] = followers;
    const { id } = torn;

    // A loss of entries whose acknowledgments have arrived would end the leader's term.
    cluster.network.cut(recovering, leader);
    await write(client, leader, "key", 5);
    corruptFrame(recovering, 3);
    cluster.network.heal();

    // The follower returns before the leader misses its quorum, and too late to learn the other's term.
    recovering.start();
    await cluster.until("a restart", () => recovering.node?.isRecovering === true);
    tearDatabase(torn);
    await cluster.run(5_000);
    assert.ok(cluster.leader === leader && recovering.node!.isRecovering);

    torn.start();
    await untilRecovered(cluster);
    assert.ok(await hasLastWrite(client, torn, "key"));
    assert.equal(torn.id, id);
  });

  it("does not help to elect a peer that lags, if its WAL has lost its end unnoticed", async () => {
    const { cluster, client, leader, lagging, current } = await withLaggingFollower();
    tearDatabase(current);
    for (let count = 0; count < 5; count++) cutLastFrame(current);

    // The only complete log fails again as soon as it has responded.
    tearDatabase(leader);
    cluster.onMessage = (_, message) => message.startsWith("checking the database") && leader.crash("power");
    cluster.startAll();
    await cluster.until("a base", () => current.isUp, 60_000);
    await cluster.run(20_000);
    assert.equal(cluster.leader, undefined);

    cluster.onMessage = () => {};
    leader.start();
    await untilRecovered(cluster);
    assert.ok(await hasLastWrite(client, lagging, "late"));
  });

  it("keeps the entries after a gap while a peer that may bridge it fails to send its database", async () => {
    const { cluster, client, leader, followers } = await startedCluster({ isAuto: true });
    await write(client, leader, "key", 20);
    const [intact, other] = followers;
    corruptFrame(leader, 10);
    for (const member of [leader, other]) tearDatabase(member);
    other.loseDisk();

    const bases = logOf(intact).bases;
    bases.request = () => ({ reason: "an earlier transfer is in progress", isUnfit: false });
    for (const member of [leader, other]) member.start();
    await cluster.until("an attempt", () =>
      cluster.messages.has("found no database that this member's WAL continues"),
    );
    assert.ok(leader.hasUnusableData);
  });

  it("takes no database whose last requests differ from those in its WAL", async () => {
    const { cluster, leader, current } = await withLaggingFollower();
    let uploads = 0;
    for (const member of [leader, current]) {
      tearDatabase(member);
      const receive = member.auto.receiveBase.bind(member.auto);
      member.auto.receiveBase = (nonce, message, bytes) => {
        uploads++;
        const entries = message.entries.map((digest) => ({
          ...digest,
          data: digest.data.map((byte) => ~byte),
        }));
        return receive(nonce, { ...message, entries }, bytes);
      };
    }

    cluster.startAll();
    await cluster.run(20_000);
    assert.ok(uploads > 0 && leader.hasUnusableData && current.hasUnusableData);
  });

  it("keeps the entries that it has rejected empty", async () => {
    const { cluster, client, leader, lagging, current, lastIndex: index } = await withLaggingFollower();
    for (const member of [leader, current]) tearDatabase(member);
    for (const { images } of [leader, current])
      images.stores[0]!.journal.push({
        event: "rejected",
        index,
        location: "store",
      });
    cluster.startAll();

    await untilRecovered(cluster);
    assert.equal((await client.get(lagging, "late"))?.trim(), "2");
  });

  it("gets no database from a peer that is connected to its ID, or may have another history", async () => {
    const { leader, followers } = await startedCluster({ isAuto: true });
    const { cluster } = leader.server!;
    const request = { clusterId: cluster.id, memberId: followers[0].id!, indexMin: 0, nonce: "1" };
    const refusalOf = (changes: object) =>
      logOf(leader).bases.request({ ...request, ...changes })?.reason ?? "";

    assert.match(refusalOf({}), /connected to a member with this ID/);
    assert.match(refusalOf({ clusterId: 1n }), /another cluster/);
    assert.match(refusalOf({ memberId: 1n }), /not one of its peers/);

    // As after a restore.
    cluster.members = () => [];
    assert.match(refusalOf({}), /has never been served/);
  });
});

describe("an operator who follows the log's advice", { timeout: 120_000 }, () => {
  function untilAdvice(cluster: SimCluster, advice: string): Promise<void> {
    let isAdvised = false;
    cluster.onMessage = (_member, _message, fields) => {
      isAdvised ||= String(fields?.["why"]).includes(advice);
    };
    return cluster.until(`the advice "${advice}"`, () => isAdvised, 120_000);
  }

  it("lets a member rejoin whose WAL has writes that the cluster has continued without", async () => {
    const { cluster, client, leader, lagging } = await withLaggingFollower();
    tearDatabase(leader);
    lagging.forcesNewCluster = true;
    lagging.start();
    await cluster.until("a leader", () => cluster.leader === lagging);

    leader.start();
    await untilAdvice(cluster, "this member's WAL has later writes");
    await cluster.run(60_000);
    assert.ok(leader.hasUnusableData);

    leader.crash("kill");
    leader.loseDisk();
    leader.start();
    await cluster.until("two voters", () => lagging.server!.cluster.voters().length === 2, 60_000);
    await cluster.run(1_000);
    assert.ok(await hasLastWrite(client, leader, "early"));
  });

  it("keeps the last readable copy, although its member was removed", async () => {
    const { cluster, client, leader, followers } = await startedCluster({ isAuto: true, settings });
    await write(client, leader, "early", 150);
    await cluster.run(10_000);
    const [removed, other] = followers;
    removed.crash("kill");
    await client.call(leader, "memberRemove", { ID: removed.id! });

    let hasLearned = false;
    cluster.onMessage = (_member, _message, fields) => {
      if (!String(fields?.["error"]).startsWith("the cluster has removed member")) return;

      hasLearned = true;
      for (const member of [leader, other]) tearDatabase(member);
    };
    removed.start();
    await cluster.until("the news of its removal", () => hasLearned);

    cluster.startAll();
    await untilAdvice(cluster, "that the cluster has removed it");

    for (const member of cluster.members) member.crash("kill");
    removed.forcesNewCluster = true;
    removed.start();
    await cluster.until("a leader", () => cluster.leader === removed, 60_000);
    assert.ok(await hasLastWrite(client, removed, "early"));
  });
});

function cutLastFrame(member: SimMember): void {
  const path = segmentsOf(member).at(-1)!;
  const content = member.disk.contentOf(path).slice();
  member.disk.put(path, content.fill(0, frameStarts(content).at(-1)));
}

describe("a single member with a corrupt row", { timeout: 120_000 }, () => {
  /** Its backup has the key "early", and its WAL no longer does. No further upload follows. */
  async function withBackup() {
    const world = await startedCluster({ size: 1, settings, hooks: { onFatal() {} } });
    const { cluster, client, leader } = world;
    const backup = new SimBackup(cluster.random);
    leader.crash("kill");
    leader.backup = backup;
    leader.start();
    await untilRecovered(cluster);

    await write(client, leader, "early", 1);
    await write(client, leader, "filler", 100);
    await cluster.run(10_000);
    assert.doesNotMatch(segmentsOf(leader)[0]!, /-0+1\.wal$/);

    backup.upload(leader);
    leader.server!.log.retain(backup.position.index as RaftIndex);
    return world;
  }

  it("keeps the WAL that its backup lacks beyond the backlog, and repairs itself from both", async () => {
    const { cluster, client, leader } = await withBackup();
    (leader.stores!.current as DurableStore).corrupt("early");
    leader.server!.store.dropCaches();
    await assert.rejects(client.get(leader, "early", true), { code: GrpcCode.dataLoss });
    await write(client, leader, "late", 100);

    await cluster.until("a repair", () => !!cluster.leader && !leader.hasUnusableData, 60_000);
    assert.ok(await hasLastWrite(client, leader, "early"));
    assert.ok(await hasLastWrite(client, leader, "late"));
  });

  it("would have kept only the backlog without that row", async () => {
    const { cluster, client, leader } = await withBackup();
    const [first] = segmentsOf(leader);
    await write(client, leader, "late", 100);

    await cluster.until("a trim", () => !segmentsOf(leader).includes(first!), 60_000);
  });
});

describe("a leader with a corrupt row", { timeout: 120_000 }, () => {
  it("hands over its leadership, so that a recovering peer gets a snapshot", async () => {
    const onFatal = (member: SimMember, error: Error) => {
      if (!isLostData(error)) cluster.fatal.push({ member, error });
    };
    const { cluster, client, leader, followers } = await startedCluster({ settings, hooks: { onFatal } });
    const [lagging] = followers;
    await write(client, leader, "early", 8);
    await client.put(leader, "corrupt", "intact");
    corruptFrame(lagging, 4);
    await write(client, leader, "late", 150);
    await cluster.run(10_000);

    (leader.stores!.current as DurableStore).corrupt("corrupt");
    leader.server!.store.dropCaches();
    lagging.start();
    await cluster.until("a repair", () => !leader.hasUnusableData, 60_000);

    await untilRecovered(cluster);
    assert.equal(await client.get(lagging, "corrupt"), "intact");
  });
});

describe("a corrupt frame in the WAL of a sole voter with a learner", { timeout: 120_000 }, () => {
  it("raises the revision", async () => {
    const { cluster, client, leader } = await startedCluster({ size: 1, isAuto: true });
    await client.call(leader, "memberAdd", { peerURLs: ["http://m2:2380"], isLearner: true });
    await cluster.run(10_000);
    const before = await write(client, leader, "lost", 8);

    corruptFrame(leader, 4);
    leader.start();
    await untilRecovered(cluster);

    const after = await write(client, leader, "next", 1);
    assert.ok(after > before, `revision ${after} follows ${before}`);
  });
});

describe("a corrupt frame in the WAL of a solo leader", { timeout: 120_000 }, () => {
  async function revisionsAround(back: number) {
    const { pair, cluster, client, leader, follower } = await started(1, true);
    follower.crash("power");
    await pair.pauseMs(leader);
    const before = await write(client, leader, "solo", 8);

    corruptFrame(leader, back);
    cluster.startAll();
    await untilRecovered(cluster);
    return { pair, before, after: await write(client, cluster.leader!, "next", 1) };
  }

  it("raises the revision, and is reported", async () => {
    const { pair, before, after } = await revisionsAround(4);
    assert.ok(after > jumpRevisions, `revision ${after} follows ${before}`);
    pair.assertLogged(/may have lost acknowledged writes/);
  });

  it("does not raise it if it looks like a torn last write", async () => {
    const { before, after } = await revisionsAround(1);
    assert.ok(after <= before + 1, `revision ${after} follows ${before}`);
  });
});
