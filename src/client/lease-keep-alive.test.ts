import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encode } from "../codec/messages.ts";
import { errors } from "../errors/table.ts";
import { LeaseKeepAliveResponseSchema } from "../gen/tables/etcdserverpb/rpc.ts";
import type { GrpcHandler } from "../transport/grpc.ts";
import { TestServer } from "../transport/testing/test-server.ts";
import { Client } from "./client.ts";
import { keepAlive } from "./lease-keep-alive.ts";
import { withTokenServer } from "./testing/token-server.ts";

/** Responds to the first `responses` renewals with `TTL` seconds. */
const keepAliveHandler = (responses: number, TTL = 1n): GrpcHandler => ({
  kind: "stream",
  open: (call) => ({
    onMessage: () => {
      if (responses-- > 0) call.write(encode(LeaseKeepAliveResponseSchema, { ID: 7n, TTL }));
    },
    onHalfClose: () => call.end(),
  }),
});

describe("keepAlive", () => {
  for (const [title, responses, isKilled] of [
    ["ends when the server stops responding", 2, false],
    ["ends when the server shuts down", 2, true],
    ["ends when the server never responds", 0, false],
  ] as const) {
    it(title, async () => {
      const routes = new Map([["/etcdserverpb.Lease/LeaseKeepAlive", keepAliveHandler(responses)]]);
      const server = await TestServer.start({ routes });
      const client = await Client.connect({ endpoints: [`127.0.0.1:${server.port}`] });
      let stopped: Promise<unknown> | undefined;
      try {
        let renewed = 0;
        // This loop would hang if `keepAlive` did not end.
        for await (const { TTL } of keepAlive(client, 7n, new AbortController().signal, 1)) {
          assert.equal(TTL, 1n);
          renewed++;
          if (isKilled && renewed === responses) stopped = server.stop();
        }
        assert.equal(renewed, responses);
      } finally {
        client.close();
        await (stopped ?? server.stop());
      }
    });
  }

  it("ends when the client is closed, regardless of the TTL", { timeout: 30_000 }, async () => {
    const routes = new Map([["/etcdserverpb.Lease/LeaseKeepAlive", keepAliveHandler(1, 600n)]]);
    const server = await TestServer.start({ routes });
    const client = await Client.connect({ endpoints: [`127.0.0.1:${server.port}`] });
    try {
      for await (const _ of keepAlive(client, 7n, new AbortController().signal)) client.close();
    } finally {
      await server.stop();
    }
  });

  for (const createError of [errors.invalidAuthToken, errors.authOldRevision, errors.permissionDenied]) {
    it(`keeps renewing after "${createError().message}"`, () =>
      withTokenServer(
        "/etcdserverpb.Lease/LeaseKeepAlive",
        (call, _message, tokens) => {
          if (!tokens.isLatest(call)) call.fail(createError());
          else call.write(encode(LeaseKeepAliveResponseSchema, { ID: 7n, TTL: 2n }));
        },
        async (client, tokens) => {
          const stop = new AbortController();
          let renewed = 0;
          for await (const _ of keepAlive(client, 7n, stop.signal)) {
            if (++renewed === 1) tokens.invalidate();
            else stop.abort();
          }
          assert.equal(renewed, 2);
        },
      ));
  }
});
