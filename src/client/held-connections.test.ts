import assert from "node:assert/strict";
import { connect } from "node:net";
import { describe, it } from "node:test";
import { GrpcCode } from "../codec/errors/etcd-error.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { testCertificates } from "../transport/testing/certificates.ts";
import { TestServer } from "../transport/testing/test-server.ts";
import { Client } from "./client.ts";
import { status } from "./methods/maintenance.ts";

async function startHeld(scheme: string) {
  const test = await TestServer.start();
  let isHeld = true;
  let notify = () => {};
  const hold = {
    applies: (isOperator: boolean) => isHeld && !isOperator,
    watch(listener: () => void) {
      notify = listener;
      return () => {};
    },
  };
  const { cert, key } = testCertificates.server1;
  const [listener] = await test.server.listenAll([`${scheme}://127.0.0.1:0`], { hold, tls: { cert, key } });

  return {
    test,
    port: listener!.port!,
    untilHeld: (count: number) => eventually(`${count} are held`, () => listener!.undecided.size === count),
    release() {
      isHeld = false;
      notify();
    },
  };
}

describe("a hold", () => {
  for (const scheme of ["http", "https"]) {
    it(`lets only an operator's connection pass until it ends, with ${scheme}`, async () => {
      const { test, port, untilHeld, release } = await startHeld(scheme);
      const tls = scheme === "https" ? { ca: testCertificates.authority } : undefined;
      const call = async (isOperator: boolean) => {
        const client = new Client({ endpoints: [`${scheme}://localhost:${port}`], tls, isOperator });
        const response = client.unary(status, {}, { timeoutMs: 30_000 }).finally(() => client.close());
        await assert.rejects(response, { code: GrpcCode.unimplemented });
      };

      const held = call(false);
      await untilHeld(1);
      await call(true);
      assert.equal(test.server.counters.connectionsAccepted, 1);

      release();
      await held;
      await test.stop();
    });
  }

  it("loses none of the bytes that a client has sent meanwhile", async () => {
    const { test, port, untilHeld, release } = await startHeld("http");
    let received = "";
    const client = connect(port, "127.0.0.1").on("data", (chunk) => (received += chunk));
    client.write(`GET / HTTP/1.1\r\nHost: a\r\nPadding: ${"x".repeat(50_000)}\r\n\r\n`.repeat(20));
    await untilHeld(1);
    await (await fetch(`http://127.0.0.1:${test.port}/`)).text();
    assert.equal(received, "");

    release();
    await eventually("all responses arrive", () => received.match(/200 OK/g)?.length === 20);
    client.destroy();
    await test.stop();
  });

  it("does not serve a large request whose client has closed meanwhile", async () => {
    const { test, port, untilHeld, release } = await startHeld("http");
    const client = connect(port, "127.0.0.1").resume();
    client.write(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 55000\r\n\r\n${"x".repeat(5_000)}`);
    await untilHeld(1);
    client.end("x".repeat(50_000));
    await untilHeld(0);

    release();
    assert.equal(test.server.counters.connectionsAccepted, 0);
    await test.stop();
  });

  it("drops a connection that its client closes, and does not delay a stop", async () => {
    const { test, port, untilHeld } = await startHeld("http");
    const clients = [1, 2].map(() =>
      connect(port, "127.0.0.1")
        .on("error", () => {})
        .resume(),
    );
    await untilHeld(2);
    clients[0]!.end("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await untilHeld(1);

    await test.server.shutdown(3_600_000);
    await eventually("both are closed", () => clients.every(({ destroyed }) => destroyed));
    await test.stop();
  });
});
