import assert from "node:assert/strict";
import { type AddressInfo, createServer } from "node:net";
import { it } from "node:test";
import { probeListen } from "./bind.ts";

it("rejects a port in use with Go's message, and releases a free port after probing", async () => {
  const taken = createServer();
  await new Promise<void>((resolve) => taken.listen(0, "127.0.0.1", resolve));
  const { port } = taken.address() as AddressInfo;
  const url = `http://127.0.0.1:${port}`;
  await assert.rejects(probeListen(["http://127.0.0.1:0", url], false), {
    message: `listen tcp 127.0.0.1:${port}: bind: address already in use`,
    code: "EADDRINUSE",
  });
  await new Promise((resolve) => taken.close(resolve));
  // Both schemes on one port share a socket.
  await probeListen([url, `https://127.0.0.1:${port}`], false);
  await probeListen([url], false);
});
