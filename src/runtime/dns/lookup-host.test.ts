import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { describe, it } from "node:test";
import { LookupError } from "./lookup-error.ts";
import { lookupHost, socketLookup } from "./lookup-host.ts";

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
        ...socketLookup,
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
});
