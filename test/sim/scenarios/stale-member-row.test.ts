/** Member rows that disagree with Raft, as left by some etcd versions. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { emptyConfState } from "../../../src/codec/raftpb/entry.ts";
import { encodeUtf8 } from "../../../src/lib/utf8.ts";
import type { RaftServer } from "../../../src/server/raft-server.ts";
import { membershipBuckets } from "../../../src/state/membership/cluster.ts";
import { formatId, memberToJson } from "../../../src/state/membership/member.ts";
import { SimCluster, urlOf } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

/**
 * Makes a server load m3 as a learner. Unless `knowsRaft` is set, it gets no Raft configuration and has to
 * trust that row.
 */
function misrecord({ cluster }: RaftServer, knowsRaft: boolean): void {
  const members = cluster.members();
  const rows = members.map((member) => {
    const json = memberToJson({ ...member, isLearner: member.peerUrls.includes(urlOf("m3")) });
    return [formatId(member.id), encodeUtf8(json)] as const;
  });
  const version = new Map([[membershipBuckets.clusterVersionKey, encodeUtf8("3.7.0")]]);
  const confState = { ...emptyConfState, voters: members.map(({ id }) => id) };
  cluster.load(new Map(rows), new Map(), version, knowsRaft ? confState : undefined);
}

it("a leader corrects a stale learner row on members that trust their rows", async () => {
  const learnersOf = ({ server }: SimMember) =>
    server!.cluster.members().filter(({ isLearner }) => isLearner).length;
  let isSecond = false;
  const cluster = new SimCluster({
    seed: 5,
    size: 3,
    hooks: {
      onServer: (server, member) => {
        if (isSecond) misrecord(server, member.name === "m1");
      },
    },
  });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a version", () => cluster.leader?.server?.cluster.version === "3.7.0");
  await cluster.run(1_000);
  isSecond = true;
  for (const member of cluster.members) member.crash("kill");
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  const [first, ...others] = cluster.members;
  assert.equal(learnersOf(first!), 0);
  if (cluster.leader !== first) {
    assert.deepEqual(others.map(learnersOf), [1, 1]);
    await client.wait(cluster.leader!.server!.maintenance.moveLeader(first!.id!));
  }
  await cluster.until("all to know who votes", () => others.every((other) => learnersOf(other) === 0));
  for (const member of cluster.members) await client.put(member, member.name, "1");
});
