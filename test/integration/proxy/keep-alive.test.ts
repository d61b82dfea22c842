import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { keepAliveOnce } from "../../../src/client/lease-keep-alive.ts";
import { leaseGrant, leaseKeepAlive, leaseRevoke } from "../../../src/client/methods/lease.ts";
import { metricIn, withProxy } from "./with-proxy.ts";

const received =
  'grpc_server_msg_received_total{grpc_method="LeaseKeepAlive",grpc_service="etcdserverpb.Lease",grpc_type="bidi_stream"}';

describe("renewals through the proxy", () => {
  it("of one lease by concurrent clients are coalesced, and every client gets a response", async () => {
    await withProxy([], async ({ client, serverMetric }) => {
      const { ID } = await client.unary(leaseGrant, { TTL: 60n });
      const streams = await Promise.all(Array.from({ length: 50 }, () => client.duplex(leaseKeepAlive)));
      for (const stream of streams) stream.send({ ID });
      const responses = await Promise.all(streams.map((stream) => stream.next()));
      assert.deepEqual(new Set(responses.map((response) => response?.TTL)), new Set([60n]));
      assert.deepEqual(new Set(responses.map((response) => response?.ID)), new Set([ID]));
      const renewals = serverMetric(received);
      assert.ok(renewals >= 1 && renewals <= 10, `${renewals} renewals for 50 clients`);
      for (const stream of streams) stream.cancel();
    });
  });

  it("by a single client are not delayed", async () => {
    await withProxy([], async ({ client, serverMetric }) => {
      const { ID } = await client.unary(leaseGrant, { TTL: 60n });
      const stream = await client.duplex(leaseKeepAlive);
      for (let i = 0; i < 20; i++) {
        stream.send({ ID });
        assert.equal((await stream.next())?.TTL, 60n);
      }
      assert.equal(serverMetric(received), 20);
      stream.halfClose();
      assert.equal(await stream.next(), undefined);
    });
  });

  it("beyond the window of one stream all get a response", async () => {
    await withProxy([], async ({ client }) => {
      const stream = await client.duplex(leaseKeepAlive);
      const ids = Array.from({ length: 5_000 }, (_, i) => BigInt(i + 1));
      for (const ID of ids) stream.send({ ID });
      stream.halfClose();
      for (const ID of ids) assert.equal((await stream.next())?.ID, ID);
      assert.equal(await stream.next(), undefined);
    });
  });

  it("of a revoked lease fail with lease not found", async () => {
    await withProxy([], async ({ client, get }) => {
      const { ID } = await client.unary(leaseGrant, { TTL: 60n });
      await keepAliveOnce(client, ID);
      await client.unary(leaseRevoke, { ID });
      await assert.rejects(keepAliveOnce(client, ID), /requested lease not found/);
      const sent = received.replace("msg_received", "msg_sent");
      assert.equal(metricIn((await get("/proxy/metrics")).text, sent), 2);
    });
  });
});
