import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { describe, it, type TestContext } from "node:test";
import { canReadSockets, expectedKeepAlive, keepAliveOf } from "../testing/socket-options.ts";
import { enableKeepAlive } from "./tcp-options.ts";

async function connected(t: TestContext): Promise<Socket> {
  const server = createServer((socket) => socket.on("error", () => {}).resume());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  t.after(() => {
    socket.destroy();
    server.close();
  });
  await once(socket, "connect");
  return socket;
}

function asOn(platform: NodeJS.Platform, action: () => void): void {
  const original = Object.getOwnPropertyDescriptor(process, "platform")!;
  Object.defineProperty(process, "platform", { value: platform, configurable: true });
  try {
    action();
  } finally {
    Object.defineProperty(process, "platform", original);
  }
}

describe("enableKeepAlive", () => {
  it("has set the runtime's values when it returns", {
    skip: !canReadSockets && "needs Linux and Perl",
  }, async (t) => {
    const socket = await connected(t);
    enableKeepAlive(socket, 40_000);
    assert.deepEqual(keepAliveOf({ remotePort: socket.remotePort! }), expectedKeepAlive(40));
  });

  const isNode = !("bun" in process.versions || "deno" in process.versions);
  it("waits for two minutes on Windows, where the interval cannot be set", {
    skip: (!canReadSockets || isNode) && "needs Linux, and Node is the same on every platform",
  }, async (t) => {
    const socket = await connected(t);
    asOn("win32", () => enableKeepAlive(socket, 40_000));
    assert.equal(keepAliveOf({ remotePort: socket.remotePort! }).idleSeconds, 120);
  });

  it("waits for two minutes if the kernel rejects the interval", {
    skip: !(canReadSockets && "bun" in process.versions) && "needs Bun on Linux",
  }, async (t) => {
    const socket = await connected(t);
    // This binds Linux's C library. Its kernel does not know the options of macOS.
    enableKeepAlive(socket, 40_000);
    asOn("darwin", () => enableKeepAlive(socket, 40_000));
    assert.equal(keepAliveOf({ remotePort: socket.remotePort! }).idleSeconds, 120);
  });
});
