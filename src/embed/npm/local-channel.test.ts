import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { inProcessClient } from "./local-channel.ts";

describe("a call to the server in this process", () => {
  it("fails with the server's fatal error as its cause", async () => {
    const stopped: GrpcHandler = { kind: "single", onRequest: (call) => call.fail(errors.stopped()) };
    const routes = new Map([["/etcdserverpb.KV/Put", stopped]]);
    const cause = new Error("disk I/O error");
    const client = inProcessClient(
      { routes, hasEnded: false, failure: () => cause, onChange: () => () => {} },
      undefined,
    );
    const message = "etcdserver: server stopped; the write may have been applied";
    await assert.rejects(client.kv.put("a", "1"), { message, cause });
    client.close();
  });
});
