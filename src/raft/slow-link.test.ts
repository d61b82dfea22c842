/** Tests for a follower whose link carries a few kilobytes per tick. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import type { MemberId } from "../lib/ids.ts";
import { Cluster } from "./testing/cluster.ts";

const id = (n: number) => BigInt(n) as MemberId;
const backlogBytes = 3_000_000;
/** 256 kbit/s at ten ticks per second. */
const bytesPerTick = 3200;

/**
 * Member 3 catches up. Its appends queue on the link, while heartbeats pass at once, as on their own
 * connection. Returns the bytes that the link carried, as a multiple of the backlog.
 */
function catchUp(onTick: (tick: number, cluster: Cluster, link: Message[]) => void = () => {}): number {
  const cluster = new Cluster({ size: 3 });
  cluster.elect(1);
  cluster.isolate(3);
  cluster.node(1).reportUnreachable(id(3));
  for (let i = 0; i < 300; i++) cluster.member(1).propose("x".repeat(backlogBytes / 300));
  cluster.settle();
  cluster.heal();
  const link: Message[] = [];
  let arriving: Message | undefined;
  cluster.drop((message) => {
    const isQueued = message.to === 3n && message.type === MessageType.app && message !== arriving;
    if (isQueued) link.push(message);
    return isQueued;
  });
  const sizeOf = ({ entries }: Message) => entries.reduce((sum, { data }) => sum + data.length + 20, 30);
  let carriedBytes = 0;
  let partialBytes = 0;
  // The link drains completely, so that data that is sent twice is counted.
  for (let tick = 1; cluster.node(3).commitIndex < cluster.node(1).lastIndex || link.length > 0; tick++) {
    assert.ok(tick < 2 * (backlogBytes / bytesPerTick), "the follower did not catch up");
    cluster.advance(1);
    const head = link[0];
    onTick(tick, cluster, link);
    if (link[0] !== head) partialBytes = 0;
    for (let budget = bytesPerTick; budget > 0 && link.length > 0;) {
      const bytes = Math.min(budget, sizeOf(link[0]!) - partialBytes);
      budget -= bytes;
      carriedBytes += bytes;
      partialBytes += bytes;
      if (partialBytes < sizeOf(link[0]!)) continue;
      partialBytes = 0;
      arriving = link.shift()!;
      cluster.deliverOne(arriving);
    }
    cluster.settle();
  }
  return carriedBytes / backlogBytes;
}

const atMost = (actual: number, limit: number) => assert.ok(actual <= limit, `${actual} exceeds ${limit}`);

describe("a follower on a slow link", () => {
  it("is sent its backlog once", () => atMost(catchUp(), 1.03));

  it("is sent nothing twice when another connection to it fails", () => {
    const ratio = catchUp((tick, cluster) => {
      if (tick % 50 === 0) cluster.node(1).reportUnreachable(id(3));
    });
    atMost(ratio, 1.03);
  });

  it("catches up although its connection breaks every 20 seconds", () => {
    const ratio = catchUp((tick, cluster, link) => {
      if (tick % 200 !== 0) return;
      link.length = 0;
      cluster.node(1).reportUnreachable(id(3));
    });
    atMost(ratio, 1.15);
  });

  it("is not sent the start of its backlog in a probe", () => {
    const cluster = new Cluster({ size: 3, logs: { 1: Array(20).fill(1), 2: Array(20).fill(1) } });
    const counts: number[] = [];
    cluster.drop(({ to, index, entries }) => {
      if (to === 3n && index === 0 && entries.length > 0) counts.push(entries.length);
      return false;
    });
    cluster.elect(1);
    assert.deepEqual(counts, [21]);
  });

  it("gets the full window once it has caught up", () => {
    const cluster = new Cluster({ size: 2 });
    cluster.elect(1);
    for (let i = 0; i < 50; i++) cluster.member(1).propose("x".repeat(10_000));
    cluster.work(1);
    assert.equal(cluster.takeType(MessageType.app)[0]!.entries.length, 50);
  });

  for (const [receiver, sender] of [
    [2, 1],
    [1, 2],
  ] as const) {
    it(`causes no election while member ${sender}'s messages wait behind a large one`, () => {
      const cluster = new Cluster({ size: 2 });
      cluster.elect(1);
      cluster.drop(({ from }) => from === id(sender));
      const leaders = () => [cluster.node(1).leader, cluster.node(2).leader];
      for (let tick = 0; tick < 50; tick++) {
        cluster.node(receiver).reportReceiving(id(sender));
        cluster.advance(1);
        assert.deepEqual(leaders(), [1n, 1n]);
      }
      cluster.advance(50);
      assert.deepEqual(leaders(), [0n, 0n]);
    });
  }
});

it("a leader stays while a follower's responses wait behind its proposals", () => {
  const cluster = new Cluster({ size: 2 });
  cluster.elect(1);
  cluster.drop(({ to, type }) => to === cluster.member(1).id && type !== MessageType.prop);
  for (let tick = 0; tick < 50; tick++) {
    cluster.member(2).propose("a");
    cluster.advance(1);
  }
  assert.equal(cluster.leader(), cluster.member(1));
});
