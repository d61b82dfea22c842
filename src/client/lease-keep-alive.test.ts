import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { errors } from "../codec/errors/table.ts";
import { encode } from "../codec/messages.ts";
import { type FakeClock, settle } from "../lib/testing/fake-clock.ts";
import type { GrpcHandler } from "../transport/grpc.ts";
import { TestServer } from "../transport/testing/test-server.ts";
import { Client } from "./client.ts";
import { keepAlive } from "./lease-keep-alive.ts";
import { withFakeTimers } from "./testing/fake-timers.ts";
import { withTokenServer } from "./testing/token-server.ts";

const timeout = 60_000;

/** Responds to the first `responses` renewals with `TTL` seconds. */
const keepAliveHandler = (responses: number, TTL: bigint, onIgnored = (): unknown => 0): GrpcHandler => ({
  kind: "stream",
  open: (call) => ({
    onMessage: () => {
      if (responses-- > 0) call.write(encode("LeaseKeepAliveResponse", { ID: 7n, TTL }));
      else onIgnored();
    },
    onHalfClose: () => call.end(),
  }),
});

/** Returns the response to the renewal that is due in `delayMs`. */
async function nextAfter(renewals: ReturnType<typeof keepAlive>, clock: FakeClock, delayMs: number) {
  const next = renewals.next();
  await settle();
  await clock.advance(delayMs);
  return (await next).value ?? undefined;
}

/** Expects `count` renewals of a lease with a TTL of 3 s: one at once, then one per second. */
async function expectRenewals(renewals: ReturnType<typeof keepAlive>, clock: FakeClock, count: number) {
  for (let i = 0; i < count; i++) {
    const response = await nextAfter(renewals, clock, i === 0 ? 0 : 1_000);
    assert.equal(response?.TTL, 3n);
  }
}

describe("keepAlive", () => {
  for (const [title, responses, isKilled] of [
    ["ends when the server stops responding", 2, false],
    ["ends when the server shuts down", 2, true],
    ["ends when the server never responds", 0, false],
  ] as const) {
    it(title, { timeout }, async () => {
      let isIgnored = false;
      const handler = keepAliveHandler(responses, 3n, () => (isIgnored = true));
      const routes = new Map([["/etcdserverpb.Lease/LeaseKeepAlive", handler]]);
      const server = await TestServer.start({ routes });
      const client = await Client.connect({ endpoints: [`127.0.0.1:${server.port}`] });
      let stopped: Promise<unknown> | undefined;
      try {
        await withFakeTimers(async (clock) => {
          const renewals = keepAlive(client, 7n, new AbortController().signal, 3);
          await expectRenewals(renewals, clock, responses);

          const lastSentMs = clock.monotonicMs();
          if (isKilled) stopped = server.stop();
          let hasEnded = false;
          const last = renewals.next().finally(() => (hasEnded = true));
          await settle();
          await clock.advance(1_000);
          await stopped;
          while (!isIgnored && client.channel.connectError === undefined) await setImmediate();
          // The lease is trusted for 95% of its TTL.
          await clock.advance(lastSentMs + 2_849 - clock.monotonicMs());
          assert.equal(hasEnded, false);
          await clock.advance(1);
          assert.equal((await last).done, true);
        });
      } finally {
        client.close();
        await (stopped ?? server.stop());
      }
    });
  }

  for (const [title, isUp, expectedMs] of [
    ["sends a silent member renewals at growing intervals", true, [0, 500, 1_500, 3_500]],
    ["queues only one renewal while it is disconnected", false, [0]],
  ] as const) {
    it(title, { timeout }, async () => {
      const routes = new Map([["/etcdserverpb.Lease/LeaseKeepAlive", keepAliveHandler(0, 60n)]]);
      const server = await TestServer.start({ routes });
      const client = await Client.connect({ endpoints: [`127.0.0.1:${isUp ? server.port : 1}`] });
      try {
        while (client.channel.isConnected !== isUp) await setImmediate();
        await withFakeTimers(async (clock) => {
          const startMs = clock.monotonicMs();
          const sentMs: number[] = [];
          const duplex = client.duplex.bind(client);
          client.duplex = (...call) => {
            sentMs.push(clock.monotonicMs() - startMs);
            return duplex(...call);
          };

          const stop = new AbortController();
          const ended = keepAlive(client, 7n, stop.signal, 60).next();
          await settle();
          await clock.advance(4_000);
          stop.abort();
          await ended;
          assert.deepEqual(sentMs, expectedMs);
        });
      } finally {
        client.close();
        await server.stop();
      }
    });
  }

  it("repeats a rejected renewal at once, but only once per endpoint", { timeout }, async () => {
    const rejecting: GrpcHandler = {
      kind: "stream",
      open: (call) => ({ onMessage: () => call.fail(errors.noLeader()), onHalfClose() {} }),
    };
    const routes = new Map([["/etcdserverpb.Lease/LeaseKeepAlive", rejecting]]);
    const servers = [await TestServer.start({ routes }), await TestServer.start({ routes })];
    const endpoints = servers.map(({ port }) => `127.0.0.1:${port}`);
    let openCount = 0;
    const client = await Client.connect({ endpoints, onRetry: () => openCount-- });
    try {
      await withFakeTimers(async (clock) => {
        const startMs = clock.monotonicMs();
        const sentMs: number[] = [];
        const duplex = client.duplex.bind(client);
        client.duplex = (...call) => {
          openCount++;
          sentMs.push(clock.monotonicMs() - startMs);
          return duplex(...call);
        };

        const stop = new AbortController();
        const ended = keepAlive(client, 7n, stop.signal, 60).next();
        for (const delayMs of [0, 500]) {
          await clock.advance(delayMs);
          do await setImmediate();
          while (openCount > 0);
        }
        stop.abort();
        await ended;
        assert.deepEqual(sentMs, [0, 0, 500, 500]);
      });
    } finally {
      client.close();
      await Promise.all(servers.map((server) => server.stop()));
    }
  });

  it("ends when the client is closed, regardless of the TTL", { timeout }, async () => {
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
    it(`keeps renewing after "${createError().message}"`, { timeout }, () =>
      withTokenServer(
        "/etcdserverpb.Lease/LeaseKeepAlive",
        (call, _message, tokens) => {
          if (!tokens.isLatest(call)) call.fail(createError());
          else call.write(encode("LeaseKeepAliveResponse", { ID: 7n, TTL: 3n }));
        },
        (client, tokens) =>
          withFakeTimers(async (clock) => {
            const renewals = keepAlive(client, 7n, new AbortController().signal);
            assert.equal((await nextAfter(renewals, clock, 0))?.TTL, 3n);
            tokens.invalidate();
            assert.equal((await nextAfter(renewals, clock, 1_000))?.TTL, 3n);
            await renewals.return();
          }),
      ),
    );
  }
});
