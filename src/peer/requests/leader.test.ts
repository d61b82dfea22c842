import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { decodeLeaseId } from "../../codec/lease.ts";
import { create, toBinary } from "../../codec/messages.ts";
import type { LeaseId, MemberId } from "../../lib/ids.ts";
import { silentLogger as logger } from "../../lib/logger.ts";
import type { ClientRequest } from "../../transport/http1/client/messages.ts";
import { UrlPicker } from "../url-picker.ts";
import type { RequestOptions } from "./cluster.ts";
import { fetchLeaseTimes, promote, renewLeases, revokeOverdue } from "./leader.ts";

const peerUrls = ["http://dead:1", "http://unrelated:1", "http://etcd:1", "http://unused:1"];
const leader = { id: 2n as MemberId, name: "", peerUrls, clientUrls: [], isLearner: false };
const text = (status: number, body: string) => ({ status, body: new TextEncoder().encode(body) });

/**
 * Responds as an etcd leader with authentication enabled, in which the odd lease IDs exist and have their ID
 * as TTL.
 */
function etcd({ path, headers, body }: ClientRequest) {
  if (path.startsWith("/members/promote/")) {
    if (headers["Authorization"] !== "secret") return text(500, "Internal Server Error");
    return path.endsWith("/7")
      ? text(200, '[{"id":7,"peerURLs":[]}]')
      : text(404, "membership: ID not found");
  }
  if (path === "/leases/internal") return text(404, "lease not found");
  if (path !== "/leases") return text(404, "404 page not found");
  const ID = decodeLeaseId(body!);
  if (ID % 2n === 0n) return text(404, "lease not found");
  const response = create("LeaseKeepAliveResponse", { ID, TTL: ID });
  return { status: 200, body: toBinary("LeaseKeepAliveResponse", response) };
}

function network() {
  const seen = { hosts: new Set<string>(), inFlight: 0, inFlightMax: 0 };
  const request: RequestOptions["client"]["request"] = async ({ hostname }, message) => {
    seen.hosts.add(hostname);
    if (hostname === "dead") throw new Error("connection refused");
    if (hostname !== "etcd") return { headers: new Map(), ...text(404, "<h1>Not Found</h1>") };
    seen.inFlightMax = Math.max(seen.inFlightMax, ++seen.inFlight);
    await Promise.resolve();
    seen.inFlight--;
    return { headers: new Map(), ...etcd(message) };
  };
  return { seen, options: { client: { request }, logger, timeoutMs: 1 } };
}

describe("a request to a leader whose third peer URL works", () => {
  it("renews a batch with a bounded number of concurrent requests", async () => {
    const { seen, options } = network();
    const ids = Array.from({ length: 300 }, (_, i) => BigInt(i + 1) as LeaseId);
    assert.deepEqual(
      await renewLeases(leader, ids, options),
      ids.map((id) => (id % 2n === 0n ? 0 : Number(id))),
    );
    assert.ok(seen.inFlightMax > 1 && seen.inFlightMax < ids.length, `${seen.inFlightMax} at a time`);
  });

  it("stops at the leader's own error", async () => {
    const { seen, options } = network();
    await assert.rejects(fetchLeaseTimes(leader, 2n as LeaseId, false, options), {
      message: errors.leaseNotFound.text,
    });
    await assert.rejects(promote(leader, 8n as MemberId, "secret", options), {
      message: errors.memberNotFound.text,
    });
    assert.deepEqual([...seen.hosts], ["dead", "unrelated", "etcd"]);
  });

  it("leaves overdue leases to a leader that lacks the endpoint, and fails without any leader", async () => {
    const { seen, options } = network();
    await revokeOverdue(leader, [1n], options);
    assert.deepEqual([...seen.hosts], ["dead", "unrelated", "etcd"]);
    await assert.rejects(revokeOverdue({ ...leader, peerUrls: peerUrls.slice(0, 2) }, [1n], options));
  });

  it("promotes a learner with the caller's token", async () => {
    const { options } = network();
    assert.equal((await promote(leader, 7n as MemberId, "secret", options))[0]?.id, 7n);
    await assert.rejects(promote(leader, 7n as MemberId, undefined, options), /unknown error/);
  });

  it("starts with the URL that the Raft streams use", () => {
    const picker = new UrlPicker(peerUrls);
    picker.unreachable(picker.pick());
    picker.unreachable(picker.pick());
    assert.deepEqual(picker.pickedFirst(peerUrls), [peerUrls[2], peerUrls[0], peerUrls[1], peerUrls[3]]);
  });
});
