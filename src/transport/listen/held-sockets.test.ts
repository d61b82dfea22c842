import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { it } from "node:test";
import { HeldSockets } from "./held-sockets.ts";

it("does not serve a request whose client has closed during the hold", { timeout: 30_000 }, async (t) => {
  let isHolding = true;
  let notify = () => {};
  const held = new HeldSockets({
    applies: () => isHolding,
    watch(listener) {
      notify = listener;
      return () => {};
    },
  });

  const server = createServer().listen(0, "127.0.0.1");
  t.after(() => void server.close());
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [socket] = (await once(server, "connection")) as [Socket];
  t.after(() => void socket.destroy());
  held.pass(socket, () => assert.fail("the request was served"));

  client.write(Buffer.alloc(5_000));
  await once(socket, "data");
  client.end(Buffer.alloc(50_000));
  await once(socket, "close");
  isHolding = false;
  notify();
});
