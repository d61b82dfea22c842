/** A paused leader must not confirm reads with delayed heartbeat responses. etcd had this bug. */

import { type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import type { MemberId } from "../../../src/lib/ids.ts";
import { heartbeatContext } from "../../../src/raft/leader/read-index.ts";
import { Cluster } from "../../../src/raft/testing/cluster.ts";
import { type NodeClass, TestNode } from "../../../src/raft/testing/member.ts";
import type { EtcdBug } from "./etcd-bug.ts";

/**
 * A leader starts a read, is deposed, and starts a second read after the new leader has committed a write.
 * The delayed heartbeat responses for the first read then arrive, and must not confirm the second.
 */
export async function readAsOldLeader(nodeClass: NodeClass = TestNode): Promise<void> {
  const cluster = new Cluster({ size: 3, nodeClass });
  const [old, next] = [cluster.member(1), cluster.member(2)];
  cluster.elect(1);
  old.node.readIndex(new TextEncoder().encode("first"));
  cluster.work(1);
  cluster.deliver();
  for (const id of [2, 3]) cluster.work(id);
  const late = cluster.takeType(MessageType.heartbeatResp);
  if (late.length !== 2) throw new Error(`${late.length} heartbeat responses`);
  cluster.isolate(1);
  for (const id of [2, 3]) cluster.core(id).leader = 0n as MemberId;
  cluster.elect(2);
  next.propose("new");
  cluster.settle();
  const second = new TextEncoder().encode("second");
  old.node.readIndex(second);
  cluster.work(1);
  for (const response of late) old.node.step(response);
  cluster.work(1);
  const confirmed = old.reads.find(({ context }) => Buffer.from(context).equals(second));
  if (confirmed === undefined) return;
  const { commitIndex } = next.node;
  throw new Error(
    `linearizable: a read was served at entry ${confirmed.index}, after ${commitIndex} was committed`,
  );
}

/** Treats every heartbeat response as a response to the latest heartbeat. */
class ReusesReadIds extends TestNode {
  override step(message: Message): void {
    const { latest } = this.raft.readOnly;
    if (message.type === MessageType.heartbeatResp && latest > 0)
      super.step({ ...message, context: heartbeatContext(latest) });
    else super.step(message);
  }
}

export const staleHeartbeatResponses: EtcdBug = {
  issue: 20418,
  name: "Stale reads caused by process pausing",
  equivalent:
    "Heartbeats for successive reads are indistinguishable, so a delayed response confirms a later read.",
  detector: "delivering stale heartbeat responses to a deposed leader",
  unit: "clusters",
  found: /^linearizable/,
  run: () => readAsOldLeader(ReusesReadIds),
};
