import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { getServers, setServers } from "node:dns/promises";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { type AddressInfo, connect, createServer } from "node:net";
import { describe, it } from "node:test";
import { LookupError, lookupForSocket, lookupHost } from "./lookup-host.ts";

describe("lookupHost", () => {
  it("resolves localhost to loopback, with or without a trailing dot", async () => {
    for (const name of ["localhost", "localhost.", "LOCALHOST."]) {
      const found = await lookupHost(name);
      assert.ok(
        found.some(({ address }) => address === "127.0.0.1" || address === "::1"),
        name,
      );
    }
  });

  it("returns an IP address unchanged, including its zone", async () => {
    assert.deepEqual(await lookupHost("fe80::1%lo"), [{ address: "fe80::1%lo", family: 6 }]);
  });

  it("works as a socket's lookup function", async () => {
    const server = createServer((socket) => socket.end("here")).listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    for (const autoSelectFamily of [true, false]) {
      const socket = connect({
        host: "localhost.",
        port,
        family: 4,
        lookup: lookupForSocket,
        autoSelectFamily,
      });
      const [output] = await once(socket, "data");
      assert.equal(String(output), "here");
      socket.destroy();
    }
    server.close();
  });

  it("reports failures with Go's messages", () => {
    const text = (code: string) => new LookupError("a.test", Object.assign(new Error("?"), { code })).message;
    assert.equal(text("DNS_ENOTFOUND"), "lookup a.test: no such host");
    assert.equal(text("EAI_AGAIN"), "lookup a.test: server misbehaving");
    assert.equal(text("EWHATEVER"), "lookup a.test: EWHATEVER");
  });

  // Other runtimes use the system resolver, which occupies at most half of the thread pool.
  it("does not block file I/O while the DNS server is unresponsive", {
    skip: (process.platform !== "linux" || !process.versions.bun) && "needs Bun on Linux",
  }, async () => {
    const silent = createSocket("udp4");
    const questions: [Buffer, AddressInfo][] = [];
    const allReceived = Promise.withResolvers<void>();
    const names = Array.from({ length: 32 }, (_, i) => `name-${i}.test.`);
    silent.on("message", (question, from) => {
      questions.push([question, from as unknown as AddressInfo]);
      if (questions.length === names.length) allReceived.resolve();
    });
    silent.bind(0, "127.0.0.1");
    await once(silent, "listening");
    const servers = getServers();
    setServers([`127.0.0.1:${silent.address().port}`]);
    let known = 0;
    const lookups = names.map((name) =>
      lookupHost(name).then(
        () => known++,
        () => known++,
      ),
    );
    await allReceived.promise;
    await readFile(import.meta.filename);
    assert.equal(known, 0, "the file was read before any lookup completed");
    // Complete each lookup with NXDOMAIN.
    const sendNxdomain = (question: Buffer, { port, address }: AddressInfo): void => {
      const response = Buffer.from(question);
      response.writeUInt16BE(0x8183, 2);
      silent.send(response, port, address);
    };
    silent.on("message", (question, from) => sendNxdomain(question, from as unknown as AddressInfo));
    for (const [question, from] of questions) sendNxdomain(question, from);
    await Promise.all(lookups);
    setServers(servers);
    silent.close();
  });
});
