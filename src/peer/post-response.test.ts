import assert from "node:assert/strict";
import { it } from "node:test";
import type { ClusterId, LeaseId, MemberId } from "../lib/ids.ts";
import { silentLogger as logger } from "../lib/logger.ts";
import { checkPostResponse, fromRemovedMember, LocalRemovedError } from "./post-response.ts";
import { renewLeases } from "./requests/leader.ts";

const response = (status: number, text: string) => ({
  status,
  headers: new Map(),
  body: new TextEncoder().encode(text),
});

it("a 403 from an unrelated server does not mean that this member was removed", () => {
  const local = { id: 1n as MemberId, clusterId: 1n as ClusterId, urls: [] };
  const check = (text: string) => () =>
    checkPostResponse(response(403, text), { local, to: 2n as MemberId, where: "", logger });
  assert.throws(check(fromRemovedMember), LocalRemovedError);
  assert.throws(check("<h1>Forbidden</h1>"), /unexpected http status 403/);
});

it("a 404 from an unrelated server does not mean that a lease has expired", async () => {
  const leader = {
    id: 2n as MemberId,
    name: "",
    peerUrls: ["http://a:2380"],
    clientUrls: [],
    isLearner: false,
  };
  const renew = (text: string) =>
    renewLeases(leader, [1n as LeaseId], {
      client: { request: async () => response(404, text) },
      logger,
      timeoutMs: 1,
    });
  assert.deepEqual(await renew("lease not found"), [0]);
  await assert.rejects(renew("404 page not found"), /unknown error/);
});
