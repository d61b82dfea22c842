/** Tests how `top` shows members that have not published client URLs. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encode } from "../../codec/messages.ts";
import { MemberListResponseSchema, StatusResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { ctl } from "../testing/run-ctl.ts";

/** Routes for the first of two members, neither of which has client URLs. */
function routesFor(leader: bigint, errors: string[]): Map<string, GrpcHandler> {
  const header = { member_id: 1n };
  const members = [1n, 2n].map((ID) => ({ ID, name: `m${ID}` }));
  const responses = {
    "Cluster/MemberList": encode(MemberListResponseSchema, { header, members }),
    "Maintenance/Status": encode(StatusResponseSchema, { header, leader, errors }),
  };
  return new Map(
    Object.entries(responses).map(([name, response]) => [
      `/etcdserverpb.${name}`,
      { kind: "single", onRequest: (call) => call.respond(response) },
    ]),
  );
}

async function shown(leader: bigint, errors: string[]): Promise<string> {
  const server = await TestServer.start({ routes: routesFor(leader, errors) });
  try {
    const { out } = await ctl(["top", "--count=1", "--endpoints", `127.0.0.1:${server.port}`]);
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
