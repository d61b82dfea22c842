/** A follower gets a lease's TTL from the leader, and its keys from its own store. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { timeToLiveMethod } from "../../../src/api/grpc/lease/time-to-live.ts";
import { decode, encode } from "../../../src/codec/messages.ts";
import type { LeaseId, MemberId } from "../../../src/lib/ids.ts";
import { decodeUtf8 } from "../../../src/lib/utf8.ts";
import { joinParts, LocalCall } from "../../../src/transport/local/local-call.ts";
import { raftLog } from "./clusters.ts";

it("a follower that lags returns every acknowledged key of a lease", async () => {
  const isolated = new Set<MemberId>();
  const { members, until } = await raftLog({ isolated });
  const [leader, follower] = members;
  await until(leader.grant(7n, 60));
  await until(leader.put("early", "", 7n as LeaseId));
  isolated.add(follower.server.cluster.localId);
  await until(leader.put("late", "", 7n as LeaseId));

  const { path, handler } = timeToLiveMethod;
  const routes = new Map([[path, handler(follower.server, {} as never)]]);
  const call = new LocalCall(routes, { path, metadata: new Map(), peer: { address: "", secure: false } });
  await call.send(encode("LeaseTimeToLiveRequest", { ID: 7n, keys: true }));
  await follower.run();
  isolated.clear();

  const response = decode("LeaseTimeToLiveResponse", joinParts((await until(call.next()))!));
  assert.deepEqual(response.keys.map(decodeUtf8), ["early", "late"]);
  assert.equal(response.grantedTTL, 60n);
});
