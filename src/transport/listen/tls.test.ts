import assert from "node:assert/strict";
import { connect as http2Connect } from "node:http2";
import { request as httpsRequest } from "node:https";
import { describe, it } from "node:test";
import { connect as tlsConnect } from "node:tls";
import { eventually } from "../../lib/testing/eventually.ts";
import type { GrpcCall, GrpcHandler, Peer } from "../grpc.ts";
import { testCertificates as certificates } from "../testing/certificates.ts";
import { RawClient } from "../testing/raw-client.ts";
import { TestServer, testRoutes } from "../testing/test-server.ts";
import { unaryPath } from "../testing/with-client.ts";
import { plainGate, type TlsGate } from "./tls-gate.ts";

/** Makes one unary call with node:http2 over TLS. */
function callOver(port: number, tls: object, message = "over tls"): Promise<string> {
  return new Promise((resolve, reject) => {
    const session = http2Connect(`https://127.0.0.1:${port}`, { servername: "localhost", ...tls });
    session.on("error", reject);
    const stream = session.request({
      ":method": "POST",
      ":path": unaryPath,
      "content-type": "application/grpc",
      te: "trailers",
    });
    const chunks: Buffer[] = [];
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("error", reject);
    stream.on("end", () => {
      session.close();
      resolve(Buffer.concat(chunks).subarray(5).toString());
    });
    stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, message.length), Buffer.from(message)]));
  });
}

function getOver(port: number, tls: object): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = {
      port,
      host: "127.0.0.1",
      servername: "localhost",
      path: "/",
      agent: false as const,
      ...tls,
    };
    const request = httpsRequest(options, (response) => {
      let text = "";
      response.on("data", (chunk) => {
        text += chunk;
      });
      response.on("end", () => resolve(text));
    });
    request.on("error", reject);
    request.end();
  });
}

/** Returns the organization in the subject of the server's certificate. */
function presentedOrganization(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = {
      port,
      host: "127.0.0.1",
      servername: "localhost",
      ca: certificates.authority,
      ALPNProtocols: ["h2"],
    };
    const socket = tlsConnect(options, () => {
      resolve(String(socket.getPeerCertificate().subject.O));
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

const server1 = { cert: certificates.server1.cert, key: certificates.server1.key };
const server2 = { cert: certificates.server2.cert, key: certificates.server2.key };

describe("TLS", () => {
  it("serves HTTP/2 and HTTP/1.1", async () => {
    const server = await TestServer.start();
    const { port } = await server.server.listen("https://127.0.0.1:0", server1);
    assert.equal(await callOver(port!, { ca: certificates.authority }), "over tls");
    assert.equal(await getOver(port!, { ca: certificates.authority }), "hello\n");
    const plain = await RawClient.open(port!);
    await plain.closed();
    await server.stop();
  });

  it("shares a port with plaintext HTTP if both are configured", async () => {
    const server = await TestServer.start();
    const spare = await TestServer.start();
    const { port } = spare;
    await spare.stop();
    const listeners = await server.server.listenAll(
      [`http://127.0.0.1:${port}`, `https://127.0.0.1:${port}`],
      { tls: server1 },
    );
    assert.equal(listeners.length, 1);
    assert.equal(await callOver(port, { ca: certificates.authority }), "over tls");
    const client = await RawClient.open(port);
    client.unary(1, unaryPath, Buffer.from("plain"));
    assert.equal((await client.response(1)).trailers["grpc-status"], "0");
    client.destroy();
    await server.stop();
  });

  it("identifies a client by its certificate, and rejects one without", async () => {
    const peers: Peer[] = [];
    const recordPeer: GrpcHandler = {
      kind: "single",
      onRequest(call: GrpcCall, message) {
        peers.push(call.peer);
        call.respond(message);
      },
    };
    const server = await TestServer.start({ routes: new Map([...testRoutes, [unaryPath, recordPeer]]) });
    const tls = { ...server1, ca: certificates.authority, requestCert: true, rejectUnauthorized: true };
    const { port } = await server.server.listen("https://127.0.0.1:0", tls);
    const client = {
      ca: certificates.authority,
      cert: certificates.client.cert,
      key: certificates.client.key,
    };
    await callOver(port!, client);
    assert.equal(peers[0]!.certificateCommonName, "root");
    assert.equal(peers[0]!.secure, true);
    await assert.rejects(callOver(port!, { ca: certificates.authority }));
    await eventually("the connection to close", () => server.server.counters.openHttp2Connections === 0);
    await server.stop();
  });

  it("replaces its certificate while serving", async () => {
    const server = await TestServer.start();
    const listener = await server.server.listen("https://127.0.0.1:0", server1);
    assert.equal(await presentedOrganization(listener.port!), "one");
    listener.setSecureContext(server2);
    assert.equal(await presentedOrganization(listener.port!), "two");
    await server.stop();
  });

  it("reports failed handshakes", async () => {
    const failures: string[] = [];
    const server = await TestServer.start({
      observer: { onTlsError: (cause) => failures.push(cause.message) },
    });
    const { port } = await server.server.listen("https://127.0.0.1:0", server1);
    await assert.rejects(callOver(port!, {}));
    const garbage = await RawClient.plain(port!);
    garbage.send(Buffer.from([0x16, 3, 1, 0, 5, 1, 2, 3, 4, 5]));
    await garbage.closed();
    await eventually("a failure to be reported", () => failures.length > 0);
    await server.stop();
  });
});

/** Returns a gate whose check of the files lasts until `release`, so that its hellos proceed together. */
function createBurstGate() {
  const checked = Promise.withResolvers<void>();
  const counts = { hellos: 0, starts: 0 };
  const gate: TlsGate = {
    ...plainGate(server1, () => {}),
    // The listener reads the options once when it opens, and then at the start of each handshake.
    get serverOptions() {
      if (counts.hellos > 0) counts.starts++;
      return server1;
    },
    refresh() {
      counts.hellos++;
      return checked.promise;
    },
  };
  return { gate, counts, release: checked.resolve };
}

describe("a burst of TLS connections", () => {
  const clients = 20;
  const nextIteration = () => new Promise((resolve) => setImmediate(resolve));

  /** Opens a port, and waits until it has received `count` hellos. */
  async function connectAll({ server }: TestServer, count: number) {
    const { gate, counts, release } = createBurstGate();
    const listener = await server.listen("https://127.0.0.1:0", gate);
    const get = () => getOver(listener.port!, { ca: certificates.authority }).catch(() => "failed");
    const responses = Promise.all(Array.from({ length: count }, get));

    await eventually("all hellos to arrive", () => counts.hellos === count);
    return { listener, counts, release, responses };
  }

  it("is served completely, and delays neither the event loop nor another port", async () => {
    const server = await TestServer.start();
    try {
      const burst = await connectAll(server, clients);
      const lone = await connectAll(server, 1);
      burst.release();
      lone.release();

      await nextIteration();
      assert.ok(burst.counts.starts < clients / 2);
      assert.equal(lone.counts.starts, 1);

      assert.deepEqual(await burst.responses, Array(clients).fill("hello\n"));
      assert.deepEqual(await lone.responses, ["hello\n"]);
    } finally {
      await server.stop();
    }
  });

  it("counts against the memory limit, and is closed with its listener", async () => {
    const server = await TestServer.start();
    const { memory } = server.server.admission;
    try {
      const burst = await connectAll(server, clients);
      burst.release();
      await nextIteration();
      assert.ok(memory.keptBytes > 0);

      burst.listener.close();
      assert.deepEqual(await burst.responses, Array(clients).fill("failed"));
      await eventually("the memory to be released", () => memory.keptBytes === 0);
    } finally {
      await server.stop();
    }
  });
});
