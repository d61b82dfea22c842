import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import net, { type AddressInfo, type Socket } from "node:net";
import { describe, it, type TestContext } from "node:test";
import tls from "node:tls";
import { Prng } from "../../lib/prng.ts";
import { useDirectIo } from "../../lib/runtime/direct-socket.ts";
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

const skip = "bun" in process.versions ? false : "only Bun has a direct path";

for (const isSecure of [false, true]) {
  describe(`direct I/O ${isSecure ? "with" : "without"} TLS`, () => {
    it("keeps the order of bytes under backpressure, pauses and buffer reuse", { skip }, async (t) => {
      const seed = Number(process.env["SEED"] ?? Date.now());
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
