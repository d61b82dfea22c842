/** Clients that send more than the server may buffer must wait, without delaying other clients. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { GrpcHandler } from "../grpc.ts";
import { ErrorCode } from "../http2/protocol.ts";
import { noConnection } from "../testing/no-connection.ts";
import { grpcMessage, grpcMessages, RawClient } from "../testing/raw-client.ts";
import { testLimits, testRoutes } from "../testing/test-server.ts";
import { assertServes, withClient } from "../testing/with-client.ts";
import { MessageCharge, RequestAccount, RequestBudget } from "./request-budget.ts";

const KiB = 1024;
const MiB = 1024 * KiB;
const sizePath = "/test.Echo/Size";
const size: GrpcHandler = {
  kind: "single",
  onRequest: (call, message) => call.respond(Buffer.from(String(message.length))),
};
const options = {
  routes: new Map([...testRoutes, [sizePath, size]]),
  admission: { requestBytes: 4 * MiB },
  limits: { ...testLimits, maxReceiveBytes: MiB, maxConcurrentStreams: 1000 },
};

/** Opens `count` calls, and returns the same body for each of their streams. */
function open(client: RawClient, count: number, body: Buffer): Map<number, Buffer> {
  const bodies = new Map(Array.from({ length: count }, (_, index) => [2 * index + 1, body]));
  for (const id of bodies.keys()) client.call(id, sizePath);
  return bodies;
}

describe("requests beyond the budget", () => {
  for (const [count, bytes] of [
    [80, 200_000],
    [300, 40_000],
  ] as const) {
    it(
      `all complete within it when ${count} of ${bytes} bytes are interleaved`,
      withClient(
        {},
        async (client, { server }) => {
          let peakBytes = 0;
          client.socket.on("data", () => {
            peakBytes = Math.max(peakBytes, server.heldRequestBytes);
          });
          const bodies = open(client, count, grpcMessage(Buffer.alloc(bytes)));
          await client.upload(bodies, true);
          for (const id of bodies.keys()) {
            assert.deepEqual(grpcMessages((await client.response(id)).body).map(String), [String(bytes)]);
          }
          assert.ok(peakBytes > 0 && peakBytes <= options.admission.requestBytes, `${peakBytes} bytes`);
          assert.equal(server.heldRequestBytes, 0);
        },
        options,
      ),
    );
  }

  it(
    "delay neither other connections nor small calls on the same connection",
    withClient(
      {},
      async (client, server) => {
        const message = grpcMessage(Buffer.alloc(500_000));
        await client.upload(open(client, 100, message.subarray(0, 1000)), false);
        await assertServes(client, 1001);
        const other = await RawClient.open(server.port);
        await other.upload(open(other, 1, message), true);
        assert.equal((await other.response(1)).trailers["grpc-status"], "0");
        other.destroy();
      },
      options,
    ),
  );

  it(
    "close the connection of a client that ignores flow control",
    withClient(
      {},
      async (client) => {
        const start = grpcMessage(Buffer.alloc(500_000)).subarray(0, 16_000);
        for (const id of open(client, 200, start).keys()) client.data(id, start, false);
        assert.equal((await client.goaway()).code, ErrorCode.flowControlError);
      },
      options,
    ),
  );
});

describe("a client that does not shrink the windows of its open streams", () => {
  const message = grpcMessage(Buffer.alloc(200_000));
  const frameBytes = 16_000;

  /**
   * Opens `count` calls, and sends four frames on each, which fit the initial window. Acknowledges every
   * SETTINGS frame.
   */
  async function fillWindows(client: RawClient, count: number): Promise<number[]> {
    const ids = [...open(client, count, message).keys()];
    const preface = (await client.frameOf(4, 0)).payload;
    assert.equal(preface.readUInt32BE(8), 64 * KiB, "a small budget has a small initial window");
    let acknowledged = 0;
    for (let at = 0; at < 4 * frameBytes; at += frameBytes) {
      for (const [index, id] of ids.entries()) {
        client.data(id, message.subarray(at, at + frameBytes), false);
        if (index % 4 < 3) continue;
        await client.sync();
        const settings = client.frames.filter(({ type, flags }) => type === 4 && flags === 0);
        for (; acknowledged < settings.length; acknowledged++) client.frame(4, 1, 0);
      }
    }
    await client.sync();
    assert.equal(acknowledged, 2, "the windows have shrunk");
    return ids;
  }

  it(
    "keeps its calls while the budget can hold their initial windows",
    withClient(
      {},
      async (client) => {
        await fillWindows(client, 32);
        assert.ok(client.frames.every(({ type }) => type !== 1 && type !== 3));
      },
      options,
    ),
  );

  it(
    "loses the calls that the budget cannot hold",
    withClient(
      {},
      async (client, { server }) => {
        const ids = await fillWindows(client, 80);
        const failed = client.frames.filter(({ type }) => type === 1).map((frame) => client.fieldsOf(frame));
        assert.deepEqual(new Set(failed.map((fields) => fields["grpc-status"])), new Set(["8"]));
        assert.ok(failed.length <= ids.length - 32, `${failed.length} calls failed`);
        assert.equal(client.isClosed, false);
        assert.ok(
          server.heldRequestBytes <= options.admission.requestBytes,
          `${server.heldRequestBytes} bytes`,
        );
      },
      options,
    ),
  );
});

describe("a reservation", () => {
  function setUp() {
    const clock = new FakeClock();
    const budget = new RequestBudget(6 * MiB, clock);
    const events: string[] = [];
    const reserve = (name: string, account = new RequestAccount(budget, noConnection)) => {
      const charge = new MessageCharge(account, () =>
        events.push(`${name} ${charge.isGranted ? "granted" : "revoked"}`),
      );
      charge.reserve(MiB);
      return charge;
    };
    return { clock, budget, events, reserve };
  }

  it("that is slow is revoked only for a connection that has none, and keeps its bytes", async () => {
    const { clock, budget, events, reserve } = setUp();
    const fast = reserve("fast");
    reserve("slow").set(100);
    reserve("second", fast.account);
    await clock.advance(30_000);
    assert.deepEqual(events, []);
    fast.receivedBytes += 200 * KiB;
    await clock.advance(250);
    reserve("new");
    clock.runIteration();
    assert.deepEqual(events, ["slow revoked", "new granted"]);
    assert.equal(budget.heldBytes, 100);
  });

  it("that is slow gives way to another slow one only after ten seconds without progress", async () => {
    const { clock, events, reserve } = setUp();
    for (const name of ["a", "b", "c"]) reserve(name);
    await clock.advance(9_000);
    assert.deepEqual(events, ["b revoked", "c granted"]);
    await clock.advance(1_100);
    assert.deepEqual(events.slice(2), ["a revoked", "b granted"]);
  });

  it("is not overtaken by smaller ones while it waits", () => {
    const { clock, budget, reserve } = setUp();
    const holder = reserve("holder");
    const [large, smaller] = [2 * MiB, MiB / 2].map((bytes) => {
      const charge = new MessageCharge(new RequestAccount(budget, noConnection), () => {});
      charge.reserve(bytes);
      return charge;
    });
    clock.runIteration();
    assert.deepEqual([large!.isGranted, smaller!.isGranted], [false, false]);

    holder.release();
    clock.runIteration();
    assert.deepEqual([large!.isGranted, smaller!.isGranted], [true, false]);
  });

  it("of a handler is revoked unless the request waits to be proposed", async () => {
    const { clock, budget, events, reserve } = setUp();
    const account = new RequestAccount(budget, noConnection);
    MessageCharge.forHandler(account, 2 * MiB, false);
    account.waitingRequests = 1;
    reserve("new");
    await clock.advance(30_000);
    assert.deepEqual(events, []);
    account.waitingRequests = 0;
    await clock.advance(1_500);
    assert.deepEqual(events, ["new granted"]);
    assert.equal(account.heldBytes, 2 * MiB);
  });
});

describe("a full budget", () => {
  it("admits a connection below its share, and closes the one that has held the most for the longest", async () => {
    const clock = new FakeClock();
    const budget = new RequestBudget(8 * MiB, clock);
    const closed: string[] = [];
    const hold = (name: string, bytes: number) => {
      const account = new RequestAccount(budget, { evict: () => closed.push(name) });
      account.charge(bytes);
      clock.runIteration();
      return account;
    };
    const largest = hold("largest", 5 * MiB);
    const small = hold("small", MiB + 1);
    assert.deepEqual([largest.mayHold(1), small.mayHold(1), closed], [false, true, []]);
    hold("old", 3 * MiB);
    await clock.advance(1_000);
    hold("passing", 5 * MiB);
    assert.deepEqual(closed, ["largest", "old"]);
  });
});
