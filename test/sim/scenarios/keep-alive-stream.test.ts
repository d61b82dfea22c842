/** Backpressure on a LeaseKeepAlive stream whose renewals cannot complete, or whose client does not read. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { encodeLeaseId } from "../../../src/codec/lease.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import type { StreamRequestHandler } from "../../../src/transport/grpc.ts";
import { SimCall } from "../clients/sim-call.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

const path = "/etcdserverpb.Lease/LeaseKeepAlive";

/** A client that sends `total` requests as fast as flow control allows. */
class Sender extends SimCall {
  readonly counts: { sent: number; received: number };
  readonly #stream: ReturnType<StreamRequestHandler["open"]>;
  readonly #request: Uint8Array;
  readonly #total: number;
  #isPaused = false;

  constructor(member: SimMember, id: bigint, total: number) {
    const counts = { sent: 0, received: 0 };
    super(path, { onMessage: () => counts.received++, onEnd: (error) => assert.ifError(error) });
    this.counts = counts;
    this.#request = encodeLeaseId(id as LeaseId);
    this.#total = total;
    this.#stream = (member.routes!.get(path) as StreamRequestHandler).open(this);
  }

  override pause(): void {
    this.#isPaused = true;
  }

  override resume(): void {
    this.#isPaused = false;
    while (!this.#isPaused && this.counts.sent < this.#total) {
      this.counts.sent++;
      this.#stream.onMessage(this.#request);
    }
  }
}

it("a keep-alive stream blocks its sender at the limit and later responds to every request", {
  timeout: 120_000,
}, async () => {
  const cluster = new SimCluster({ seed: 1, size: 3 });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("the cluster version", () => cluster.leader?.server?.cluster.version === "3.7.0");
  const leader = cluster.leader!;
  const { ID } = await client.call(leader, "grant", { TTL: 60n });
  const total = 25_000;

  const unread = new Sender(leader, ID, total);
  unread.isFull = true;
  unread.resume();
  await cluster.run(500);
  assert.ok(
    unread.counts.sent < total,
    `${unread.counts.sent} requests accepted from a client that does not read`,
  );

  for (const member of cluster.members) cluster.network.cut(leader, member);
  const blocked = new Sender(leader, ID, total);
  blocked.resume();
  await cluster.run(300);
  assert.equal(blocked.counts.received, 0, "a leader without a quorum renewed a lease");
  assert.ok(
    blocked.counts.sent > 10_000 && blocked.counts.sent < total,
    `${blocked.counts.sent} requests accepted`,
  );

  cluster.network.heal();
  await cluster.until("the responses of the reading client", () => blocked.counts.received === total);
  unread.drained();
  await cluster.until("the responses of the other client", () => unread.counts.received === total);
});
