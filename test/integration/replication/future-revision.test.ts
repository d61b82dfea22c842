/** Local reads at a revision that the client has learned from another member. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HealthStatus } from "../../../src/api/grpc/health/health-status.ts";
import { createRoutes } from "../../../src/api/grpc/services.ts";
import { range, rangeStream, txn } from "../../../src/client/methods/kv.ts";
import { hashKV } from "../../../src/client/methods/maintenance.ts";
import { encode } from "../../../src/codec/messages.ts";
import type { MemberId } from "../../../src/lib/ids.ts";
import { silentLogger } from "../../../src/lib/testing/silent-logger.ts";
import { LocalCall } from "../../../src/transport/local/local-call.ts";
import type { TestServer } from "../../framework/test-server.ts";
import { type Conditions, raftLog, sharedLog } from "./clusters.ts";

/** Resolves to the outcome of each kind of local read: "ok", or its error text. */
function readsAt({ server }: TestServer, at: number): Promise<string[]> {
  const routes = createRoutes(server, new HealthStatus());
  const read = { key: Buffer.from("k"), serializable: true, revision: BigInt(at) };
  const nested = { request_txn: { success: [{ request_range: read }] } };
  const requests = [
    [range.path, encode(range.request, read)],
    [rangeStream.path, encode(rangeStream.request, read)],
    [txn.path, encode(txn.request, { success: [nested] })],
    [hashKV.path, encode(hashKV.request, { revision: read.revision })],
  ] as const;
  const outcomes = requests.map(async ([path, request]) => {
    const call = new LocalCall(routes, { path, metadata: new Map(), peer: { address: "", secure: false } });
    await call.send(request);
    call.halfClose();
    await call.next();
    return "ok";
  });
  return Promise.all(outcomes.map((outcome) => outcome.catch((error: Error) => error.message)));
}

const allFuture = Array(4).fill("etcdserver: mvcc: required revision is a future revision");
const logs = {
  Raft: raftLog,
  "a shared log": (given: Conditions) => sharedLog(undefined, silentLogger, given),
};

for (const [name, start] of Object.entries(logs)) {
  describe(`a read at a revision that its member has not applied, on ${name}`, () => {
    it("waits for a committed revision, but not for a later one or for an unreachable leader", async () => {
      const isolated = new Set<MemberId>();
      const { members, until } = await start({ isolated });
      const [leader, follower] = members;
      const timed = async (revision: number) => {
        const startMs = follower.clock.monotonicMs();
        const outcomes = await until(readsAt(follower, revision));
        return { outcomes, tookMs: follower.clock.monotonicMs() - startMs };
      };
      assert.deepEqual(await timed(99), { outcomes: allFuture, tookMs: 0 });

      const missedRevision = async () => {
        isolated.add(follower.server.cluster.localId);
        await until(leader.put("k", "v"));
        return leader.server.store.revision;
      };
      const revision = await missedRevision();
      isolated.clear();
      assert.deepEqual((await timed(revision)).outcomes, Array(4).fill("ok"));

      const { outcomes, tookMs } = await timed(await missedRevision());
      assert.deepEqual(outcomes, allFuture);
      assert.ok(tookMs <= 500, `took ${tookMs} ms`);
    });
  });
}
