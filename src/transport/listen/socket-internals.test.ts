import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import net, { type AddressInfo, type Socket } from "node:net";
import { describe, it, type TestContext } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import tls from "node:tls";
import packageJson from "../../../package.json" with { type: "json" };
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import {
  hasTestedInternals,
  pauseReading,
  rawSocketOf,
  useDirectIo,
} from "../../runtime/net/socket-internals.ts";
import { testCertificates } from "../testing/certificates.ts";

/** Returns both ends of a connection, paused and with direct I/O. */
async function connectPair(t: TestContext, isSecure: boolean): Promise<[Socket, Socket]> {
  const server = isSecure ? tls.createServer(testCertificates.server1) : net.createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const target = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const client = isSecure ? tls.connect({ ...target, ca: testCertificates.authority }) : net.connect(target);
  const [[accepted]] = await Promise.all([
    once(server, isSecure ? "secureConnection" : "connection"),
    once(client, isSecure ? "secureConnect" : "connect"),
  ]);
  server.close();
  for (const socket of [accepted as Socket, client]) {
    socket.on("error", () => {}).pause();
    useDirectIo(socket);
    t.after(() => socket.destroy());
  }
  return [accepted, client];
}

const isDirect = "bun" in process.versions && hasTestedInternals(process.versions);
const skip = isDirect ? false : "only a tested version of Bun has a direct path";

it("uses the internals of the pinned Bun, and of no unknown version", () => {
  const { bun } = packageJson.devDependencies;
  assert.ok(hasTestedInternals({ bun }), `name Bun ${bun} in hasTestedInternals if this file then passes`);
  for (const versions of [{ bun: "1.5.99" }, { deno: "3.0.0" }, { node: "24.0.0" }])
    assert.ok(!hasTestedInternals(versions));
});

it("finds the socket under a TLS socket", async (t) => {
  const server = tls.createServer(testCertificates.server1);
  const listener = net.createServer((socket) => server.emit("connection", socket));
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const { port } = listener.address() as AddressInfo;
  const client = tls.connect({ host: "127.0.0.1", port, ca: testCertificates.authority });
  const [[raw], [secure]] = await Promise.all([
    once(listener, "connection"),
    once(server, "secureConnection"),
  ]);
  listener.close();
  for (const socket of [client, secure]) t.after(() => socket.on("error", () => {}).destroy());
  assert.ok(rawSocketOf(secure) === raw);
});

for (const isSecure of [false, true]) {
  describe(`direct I/O ${isSecure ? "with" : "without"} TLS`, () => {
    it("keeps the order of bytes under backpressure, pauses and buffer reuse", { skip }, async (t) => {
      const seed = randomSeed();
      const prng = new Prng(seed);
      const [sender, receiver] = await connectPair(t, isSecure);
      const [sent, received] = [createHash("sha1"), createHash("sha1")];
      receiver.on("data", (chunk: Buffer) => {
        assert.equal(receiver.isPaused(), false, `seed ${seed}`);
        received.update(chunk);
        if (prng.below(3) > 0) return;
        receiver.pause();
        setImmediate(() => receiver.resume());
      });
      const ended = once(receiver, "end");
      let buffer = Buffer.alloc(300_000);
      for (let count = 0; count < 300; count++) {
        const chunk = buffer.subarray(0, 1 + prng.below(prng.below(2) === 0 ? 100 : buffer.length));
        sent.update(chunk.fill(`${count},`));
        const hasCapacity = sender.write(prng.below(10) === 0 ? chunk.toString() : chunk);
        if (sender.writableLength > 0) buffer = Buffer.alloc(buffer.length);
        if (hasCapacity) continue;
        // The receiver starts only now, so the first writes have filled the kernel's buffers.
        receiver.resume();
        await once(sender, "drain");
      }
      receiver.resume();
      sender.end();
      await ended;
      assert.equal(received.digest("hex"), sent.digest("hex"), `seed ${seed}`);
    });

    it("reports the end of the input after a pause with a full buffer", async (t) => {
      const [sender, receiver] = await connectPair(t, isSecure);
      let receivedBytes = 0;
      receiver.on("data", (chunk: Buffer) => {
        receivedBytes += chunk.length;
        receiver.pause();
        setImmediate(() => receiver.resume());
      });
      sender.end(Buffer.alloc(300_000));
      await once(receiver.resume(), "end");
      assert.equal(receivedBytes, 300_000);
    });

    it("reads again after each pause, and buffers nothing meanwhile on the direct path", async (t) => {
      const [sender, receiver] = await connectPair(t, isSecure);
      const severalIterations = async () => {
        for (let count = 0; count < 10; count++) await nextIteration();
      };
      receiver.on("data", () => pauseReading(receiver));
      for (let round = 0; round < 4; round++) {
        await new Promise((resolve) => sender.write(Buffer.of(round), resolve));
        await severalIterations();
        if (isDirect && round > 0) assert.equal(receiver.readableLength, 0);
        assert.deepEqual(await once(receiver.resume(), "data"), [Buffer.of(round)]);
        await severalIterations();
      }
    });

    it("reports a write after the end", async (t) => {
      const [sender] = await connectPair(t, isSecure);
      const failed = once(sender, "error");
      sender.end();
      sender.write(Buffer.of(1));
      assert.equal((await failed)[0].code, "ERR_STREAM_WRITE_AFTER_END");
    });

    it("buffers nothing for a small write", { skip }, async (t) => {
      const [sender] = await connectPair(t, isSecure);
      sender.write(Buffer.of(1));
      assert.equal(sender.writableLength, 0);
    });
  });
}
