import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { FakeTimerHost } from "../testing/fake-timer-host.ts";
import type { RawClient } from "../testing/raw-client.ts";
import type { TestServer } from "../testing/test-server.ts";
import { assertServes, withClient } from "../testing/with-client.ts";
import { CoarseTimers } from "../timers/coarse-timers.ts";

/** As grpc-go sends it. */
const payload = "\x02\x04\x10\x10\x09\x0e\x07\x07";

/** Returns the payloads of the PING acknowledgements that the server has sent. */
async function acks(client: RawClient): Promise<string[]> {
  await client.sync();
  return client.frames.filter(({ type }) => type === 6).map((frame) => frame.payload.toString("latin1"));
}

function withStoppedClock(run: (client: RawClient, host: FakeTimerHost) => Promise<void>) {
  const host = new FakeTimerHost();
  const test = async (client: RawClient, { server }: TestServer) => {
    try {
      await run(client, host);
    } finally {
      // With an open connection, the shutdown would wait for the stopped clock.
      client.destroy();
      await eventually("the connection to close", () => server.counters.openHttp2Connections === 0);
    }
  };
  return withClient({}, test, { timers: new CoarseTimers(host) });
}

describe("a BDP ping", () => {
  it(
    "is acknowledged after a second if responses are small, and does not delay other pings",
    withStoppedClock(async (client, host) => {
      client.ping(payload);
      await assertServes(client, 1);
      client.ping("keepaliv");
      assert.deepEqual(await acks(client), ["keepaliv"]);
      host.advanceTo(host.nowMs + 1_200);
      assert.deepEqual(await acks(client), ["keepaliv", payload]);
    }),
  );

  it(
    "is acknowledged once half a window has been sent",
    withStoppedClock(async (client, host) => {
      client.windowUpdate(0, 1_000_000);
      const receive = async (streamId: number, bytes: number) => {
        client.unary(streamId, "/test.Echo/Blob", Buffer.from(String(bytes)));
        await client.response(streamId);
      };
      client.ping(payload);
      await receive(1, 20_000);
      assert.equal((await acks(client)).length, 0);
      await receive(3, 20_000);
      assert.equal((await acks(client)).length, 1);
      await receive(5, 40_000);
      client.ping(payload);
      assert.equal((await acks(client)).length, 2);
      host.advanceTo(host.nowMs + 1_200);
      assert.equal((await acks(client)).length, 2, "each ping is acknowledged once");
    }),
  );
});
