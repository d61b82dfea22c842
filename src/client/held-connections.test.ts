import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { describe, it } from "node:test";
import { GrpcCode } from "../codec/errors/etcd-error.ts";
import { eventually } from "../lib/testing/eventually.ts";
import {
  clientPreface,
  ErrorCode,
  frameHeaders,
  frameRstStream,
  frameSettings,
  frameWindowUpdate,
} from "../transport/http2/protocol.ts";
import { HeldSockets } from "../transport/listen/held-sockets.ts";
import { testCertificates } from "../transport/testing/certificates.ts";
import { TestServer } from "../transport/testing/test-server.ts";
import { Client } from "./client.ts";
import { status } from "./methods/maintenance.ts";

const bytesMax = 4 * 1024 * 1024;

async function startHeld(scheme: string, limit = () => bytesMax) {
  const test = await TestServer.start();
  let isHeld = true;
  let notify = () => {};
  const hold = {
    applies: (isOperator: boolean) => isHeld && !isOperator,
    watch(listener: () => void) {
      notify = listener;
    },
  };
  const held = new HeldSockets({ hold, bytesMax: limit });
  const { cert, key } = testCertificates.server1;
  const [listener] = await test.server.listenAll([`${scheme}://127.0.0.1:0`], { held, tls: { cert, key } });
  const port = listener!.port!;

  return {
    test,
    port,
    untilHeld: (count: number) => eventually(`${count} are held`, () => listener!.undecided.size === count),
    /** Connects and sends `bytes`. */
    send(bytes: string | Uint8Array): Socket {
      const client = connect(port, "127.0.0.1").on("error", () => {});
      client.write(bytes);
      return client.resume();
    },
    untilRead: (bytes: number) =>
      eventually(`${bytes} bytes are read`, () =>
        [...listener!.undecided].some((held) => held.bytesRead === bytes),
      ),
    release() {
      isHeld = false;
      notify();
    },
  };
}

const frame = (type: number, stream: number, ...payload: number[]) =>
  Buffer.of(0, 0, payload.length, type, 0, 0, 0, 0, stream, ...payload);
const preface = Buffer.concat([
  clientPreface,
  frame(frameSettings, 0),
  frame(frameWindowUpdate, 0, 0, 0, 1, 1),
]);
const post = (bytes: number) =>
  `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes}\r\n\r\n${"x".repeat(bytes)}`;
const requests = {
  "HTTP/1.1": Buffer.from(post(5)),
  "HTTP/2": Buffer.concat([preface, frame(frameHeaders, 1, 0x83, 0x86, 0x84)]),
};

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
    const { test, send, untilHeld, release } = await startHeld("http");
    const request = post(1_500_000);
    const client = send(request.slice(0, 5_000));
    await untilHeld(1);
    client.end(request.slice(5_000));
    await untilHeld(0);

    release();
    assert.equal(test.server.counters.connectionsAccepted, 0);
    await test.stop();
  });

  for (const [protocol, request] of Object.entries(requests)) {
    it(`serves an ${protocol} request whose client still waits`, async () => {
      const { test, send, untilRead, untilHeld, release } = await startHeld("http");
      const client = send(request);
      await untilRead(request.length);

      release();
      await untilHeld(0);
      assert.equal(test.server.counters.connectionsAccepted, 1);
      client.destroy();
      await test.stop();
    });
  }

  it("closes a connection whose client cancels a call", async () => {
    const { test, send, untilHeld } = await startHeld("http");
    const client = send(requests["HTTP/2"]);
    await untilHeld(1);
    client.write(frame(frameRstStream, 1, 0, 0, 0, ErrorCode.cancel));
    await untilHeld(0);
    await test.stop();
  });

  const greetings = {
    "a part of the HTTP/2 preface": preface.subarray(0, 2),
    "the HTTP/2 preface": preface,
    "the start of a TLS hello": Buffer.of(0x16, 3, 1, 2, 0, 1),
  };
  for (const [name, greeting] of Object.entries(greetings)) {
    it(`keeps a connection that has sent only ${name}`, async () => {
      const { test, send, untilRead } = await startHeld("https");
      const client = send(greeting);
      await untilRead(greeting.length);

      client.write("I");
      await untilRead(greeting.length + 1);
      await test.stop();
    });
  }

  it("closes the connection that holds the most when the memory is used up", async () => {
    const { test, send, untilRead, untilHeld, release } = await startHeld("http");
    const small = post(1_000);
    let received = "";
    const client = send(small).on("data", (chunk) => (received += chunk));
    await untilRead(small.length);

    const large = send(post(bytesMax - 500));
    await eventually("the large request is closed", () => large.destroyed);
    await untilHeld(1);

    release();
    await eventually("the small request is served", () => received.startsWith("HTTP/1.1"));
    client.destroy();
    await test.stop();
  });

  it("keeps the input that it held before its limit was lowered", async () => {
    let limitBytes = bytesMax;
    const { test, send, untilRead, untilHeld, release } = await startHeld("http", () => limitBytes);
    const large = post(100_000);
    const earlier = send(large);
    await untilRead(large.length);

    limitBytes = 10_000;
    const later = send(preface);
    await untilRead(preface.length);

    release();
    await untilHeld(0);
    assert.equal(test.server.counters.connectionsAccepted, 2);
    for (const client of [earlier, later]) client.destroy();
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
