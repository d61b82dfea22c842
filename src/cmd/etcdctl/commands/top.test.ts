/** Tests how `top` shows members that are slow or have not published client URLs. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { encode } from "../../../codec/messages.ts";
import type { GrpcHandler, SingleRequestHandler } from "../../../transport/grpc.ts";
import { TestServer } from "../../../transport/testing/test-server.ts";
import { ctl } from "../testing/run-ctl.ts";

/** Routes for the first of two members, neither of which has client URLs. */
function routesFor(leader: bigint, errors: string[]): Map<string, GrpcHandler> {
  const header = { member_id: 1n };
  const members = [1n, 2n].map((ID) => ({ ID, name: `m${ID}` }));
  const responses = {
    "Cluster/MemberList": encode("MemberListResponse", { header, members }),
    "Maintenance/Status": encode("StatusResponse", { header, leader, errors }),
  };
  return new Map(
    Object.entries(responses).map(([name, response]) => [
      `/etcdserverpb.${name}`,
      { kind: "single", onRequest: (call) => call.respond(response) },
    ]),
  );
}

const shown = (leader: bigint, errors: string[]) => run(routesFor(leader, errors));

async function run(routes: Map<string, GrpcHandler>, ...flags: string[]): Promise<string> {
  const server = await TestServer.start({ routes });
  try {
    const { out } = await ctl(["top", "--count=1", "--endpoints", `127.0.0.1:${server.port}`, ...flags]);
    return out;
  } finally {
    await server.stop();
  }
}

describe("members without an address", () => {
  it("are not reported as not started while there is no leader", async () => {
    const text = await shown(0n, ["etcdserver: no leader"]);
    assert.match(text, /^1 of 2 members responding, no leader\n/);
    assert.match(text, /^m1 +127\.0\.0\.1:\d+ +follower /m);
    assert.match(text, /^m1: etcdserver: no leader$/m);
    assert.match(text, /^m2: no response: without a leader, /m);
  });

  it("are reported as not started if there is a leader", async () => {
    const text = await shown(1n, []);
    assert.match(text, /^1 of 2 members responding, leader is m1\n/);
    assert.match(text, /^m2: not started$/m);
  });
});

describe("a slow member", () => {
  it("is shown as responding within --command-timeout", async () => {
    const routes = routesFor(1n, []);
    const path = "/etcdserverpb.Maintenance/Status";
    const prompt = routes.get(path) as SingleRequestHandler;
    // Responds only to a client that is prepared to wait for more than 20 s.
    routes.set(path, {
      kind: "single",
      onRequest: (call, message) =>
        call.timeoutMs! > 20_000
          ? prompt.onRequest(call, message)
          : call.fail(new EtcdError(GrpcCode.unknown, "too slow")),
    });
    assert.match(await run(routes, "--command-timeout=1m"), /^1 of 2 members responding/);
  });
});

describe("a problem that a member reports about its peer", () => {
  it("names that peer", async () => {
    const members = [
      { member: { ID: 1n, name: "m1" }, problems: [{ text: "its disk is slow" }] },
      { member: { ID: 2n, name: "m2" }, problems: [{ text: "has closed its client ports" }] },
    ];
    const state = encode("ClusterStateResponse", { header: { member_id: 1n }, members });
    const routes = routesFor(1n, []);
    routes.set("/etclitepb.Admin/ClusterState", { kind: "single", onRequest: (call) => call.respond(state) });

    assert.match(await run(routes), /^m1: its disk is slow; m2 has closed its client ports$/m);
  });
});
