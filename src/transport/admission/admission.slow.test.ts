/**
 * Whatever a connection makes the server hold is charged to it, and only that connection bears the
 * consequences.
 */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { errors } from "../../codec/errors/table.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import type { GrpcCall, GrpcHandler } from "../grpc.ts";
import { FakeTimerHost } from "../testing/fake-timer-host.ts";
import { noConnection } from "../testing/no-connection.ts";
import { grpcMessage, RawClient } from "../testing/raw-client.ts";
import { testLimits, testRoutes } from "../testing/test-server.ts";
import { assertServes, unaryPath, withClient } from "../testing/with-client.ts";
import { CoarseTimers } from "../timers/coarse-timers.ts";
import type { Authenticator } from "./account.ts";
import { Admission } from "./admission.ts";

const MiB = 1024 * 1024;
const authenticator: Authenticator = {
  check: ({ metadata }) => (metadata.get("token") === undefined ? errors.userEmpty() : undefined),
  onDenied() {},
};
const token = [["token", "valid"]] as const;

async function statusOf(client: RawClient, id: number): Promise<string | undefined> {
  const { headers, trailers } = await client.response(id);
  return { ...headers, ...trailers }["grpc-status"];
}

describe("a connection that has used up its share", () => {
  const waiting: GrpcCall[] = [];
  const routes = new Map<string, GrpcHandler>([
    ...testRoutes,
    ["/test.Echo/Wait", { kind: "single", onRequest: (call) => void waiting.push(call) }],
    ["/test.Echo/Unlock", testRoutes.get(unaryPath)!],
    ["/test.Echo/Urgent", { ...testRoutes.get(unaryPath)!, isUrgent: true }],
  ]);
  const options = {
    routes,
    admission: { requestBytes: MiB },
    limits: { ...testLimits, maxConcurrentStreams: 1000 },
  };
  const padding = [["padding", "a".repeat(15_000)]] as const;
  const ways: Record<string, (client: RawClient, id: number) => void> = {
    "the heads of open streams": (client, id) => client.call(id, "/test.Echo/Wait", padding),
    "cancelled calls whose handler is waiting": (client, id) => {
      client.call(id, "/test.Echo/Wait", padding);
      client.data(id, grpcMessage(Buffer.alloc(1)), true);
      client.reset(id);
    },
    "failed calls whose handler is waiting": (client, id) => {
      client.call(id, "/test.Echo/Wait", padding);
      client.data(id, Buffer.concat([grpcMessage(Buffer.alloc(1)), Buffer.of(0, 127, 0, 0, 0)]), true);
    },
  };
  for (const [name, open] of Object.entries(ways)) {
    it(
      `with ${name} may make only urgent and releasing calls, and delays no other`,
      withClient(
        {},
        async (client, { server, port }) => {
          for (let id = 1; id < 200; id += 2) {
            open(client, id);
            await client.sync();
          }
          assert.ok(server.heldRequestBytes > MiB / 2 && server.heldRequestBytes < MiB);
          for (const [id, path, status] of [
            [201, unaryPath, "8"],
            [203, "/test.Echo/Urgent", "0"],
            [205, "/test.Echo/Unlock", "0"],
          ] as const) {
            client.call(id, path, padding);
            client.data(id, grpcMessage(Buffer.alloc(1)), true);
            assert.equal(await statusOf(client, id), status);
          }
          const other = await RawClient.open(port);
          await assertServes(other, 1);
          other.destroy();
          client.destroy();
          await eventually("the connections to close", () => server.counters.openHttp2Connections === 0);
          for (const call of waiting.splice(0)) call.respond(Buffer.alloc(0));
          assert.equal(server.heldRequestBytes, 0);
        },
        options,
      ),
    );
  }

  it(
    "is read more slowly if it keeps sending large heads",
    withClient(
      {},
      async (client) => {
        const startMs = performance.now();
        for (let id = 1; id < 300; id += 2) {
          client.call(id, "/test.Echo/Wait", padding);
          await client.sync();
        }
        // Of 150 heads of 15 kB, 50 fit. At 1.6 MB per second, the rest take 0.9 s.
        assert.ok(performance.now() - startMs > 400);
      },
      options,
    ),
  );
});

describe("connections without an identity", () => {
  it(
    "lose their incomplete heads beyond their own budget",
    withClient(
      {},
      async (client, { server, port }) => {
        client.call(1, unaryPath, token);
        await client.sync();
        const sockets = Array.from({ length: 20 }, () => connect(port, "127.0.0.1").on("error", () => {}));
        for (const socket of sockets) socket.resume().write(`GET / HTTP/1.1\r\nA: ${"a".repeat(50_000)}`);
        await eventually("most to be closed", () => sockets.filter(({ closed }) => !closed).length <= 5);
        assert.ok(server.heldRequestBytes < 10_000);
        client.data(1, grpcMessage(Buffer.alloc(1)), true);
        assert.equal(await statusOf(client, 1), "0");
        for (const socket of sockets) socket.destroy();
      },
      { authenticator, admission: { anonymousBytes: MiB / 4 } },
    ),
  );

  it(
    "are closed first at the connection limit, even if they are busy",
    withClient(
      {},
      async (client, { port }) => {
        client.call(1, unaryPath, token);
        await client.sync();
        const others: RawClient[] = [];
        for (let count = 0; count < 3; count++) {
          others.push(await RawClient.open(port));
          others[count]!.call(1, unaryPath);
          await others[count]!.sync();
        }
        assert.equal((await others[0]!.goaway()).text, "too many connections (see the open file limit)");
        await assertServes(client, 3);
        for (const other of others) other.destroy();
      },
      { authenticator, admission: { connectionsMax: 3 } },
    ),
  );

  it(
    "have a large compressed message inflated only once a delayed check has given them one",
    withClient(
      {},
      async (client) => {
        const message = grpcMessage(gzipSync(Buffer.alloc(100_000))).fill(1, 0, 1);
        for (const [id, fields, status] of [
          [1, [], "3"],
          [3, token, "0"],
        ] as const) {
          client.call(id, unaryPath, [["grpc-encoding", "gzip"], ...fields]);
          client.data(id, message, true);
          client.windowUpdate(0, MiB);
          if (status === "0") client.windowUpdate(id, MiB);
          assert.equal(await statusOf(client, id), status);
        }
      },
      {
        limits: { ...testLimits, maxReceiveBytes: MiB },
        authenticator: {
          ...authenticator,
          check: (call) => new Promise((resolve) => setTimeout(resolve, 20, authenticator.check(call))),
        },
      },
    ),
  );

  it("use none of the shared response budget, and are not paused once they have one", () => {
    const host = new FakeTimerHost();
    const admission = new Admission({}, new CoarseTimers(host));
    const account = admission.open(noConnection, true);
    account.sendBudget.changeReserved(MiB);
    assert.equal(admission.responses.usedBytes, 0);
    let isResumed = false;
    account.spend(10_000, 0);
    assert.ok(account.pause(() => (isResumed = true)));
    account.trust();
    host.advanceTo(host.nowMs + 100);
    assert.ok(isResumed);
    assert.equal(admission.responses.usedBytes, MiB);
  });

  it("displace idle clients only until they have half of the connections", () => {
    const idleClientsLeft = (clients: number) => {
      const host = new FakeTimerHost();
      const admission = new Admission({ connectionsMax: 200 }, new CoarseTimers(host));
      const idle = Array.from({ length: clients }, () => admission.open(noConnection, false));
      admission.join({
        undecidedConnections: 0,
        closeOldestUndecided: () => false,
        closeOldestIdle() {
          const oldest = idle.shift();
          oldest?.evict("idle");
          return oldest !== undefined;
        },
      });

      for (let count = 0; count < 500; count++) {
        assert.ok(admission.admit());
        admission.open(noConnection, true);
      }
      return idle.length;
    };
    assert.deepEqual([60, 150].map(idleClientsLeft), [60, 100]);
  });

  it("share one rate, of which an occasional caller never runs out", () => {
    const host = new FakeTimerHost();
    const admission = new Admission({}, new CoarseTimers(host));
    let served = 0;
    for (let count = 0; count < 10; count++) {
      const account = admission.open(noConnection, true);
      const flood = () => {
        do {
          served++;
          account.spend(1, 0);
        } while (!account.mustPause || !account.pause(flood));
      };
      flood();
    }
    const [probe, user] = [admission.open(noConnection, true), admission.open(noConnection, false)];
    for (let stepMs = 0; stepMs < 10_000; stepMs += 4) {
      host.advanceTo(host.nowMs + 4);
      if (stepMs % 100 === 0) probe.spend(1, 0);
      user.spend(100, 0);
      assert.ok(!user.mustPause && !(probe.mustPause && probe.pause(() => {})));
    }
    assert.ok(served > 8_000 && served < 12_000, `${served} requests in 10 s`);
  });
});
