import assert from "node:assert/strict";
import { Socket } from "node:net";
import { describe, it } from "node:test";
import { dialAddresses, withDialLimits } from "./dial-host.ts";

/** Starts a dial whose sockets connect or fail only when the test makes them. */
function startDial(addresses: readonly string[], timeoutMs = 60_000) {
  const opened = new Map(addresses.map((address) => [address, Promise.withResolvers<Socket>()]));
  const sockets: Socket[] = [];
  const open = (address: string): Socket => {
    const socket = new Socket();
    sockets.push(socket);
    opened.get(address)!.resolve(socket);
    return socket;
  };
  const result = withDialLimits({ timeoutMs }, (signal) => dialAddresses(addresses, { open, signal }));
  return { result, sockets, socketOf: (address: string) => opened.get(address)!.promise };
}

describe("dialAddresses", () => {
  it("dials no further address if the first connects", async () => {
    const { result, sockets, socketOf } = startDial(["a", "b"]);
    const first = await socketOf("a");
    first.emit("connect");
    assert.equal(await result, first);
    assert.equal(sockets.length, 1);
  });

  for (const winner of ["a", "b"]) {
    it(`dials the next address beside a slow one, and closes the loser when ${winner} connects`, async () => {
      const { result, sockets, socketOf } = startDial(["a", "b", "c"]);
      await socketOf("b");
      const socket = await socketOf(winner);
      socket.emit("connect");

      assert.equal(await result, socket);
      assert.deepEqual(
        sockets.map(({ destroyed }) => destroyed),
        [winner !== "a", winner !== "b"],
      );
    });
  }

  it("reports the first address's error, even if it fails last", async () => {
    const { result, socketOf } = startDial(["a", "b"]);
    (await socketOf("b")).emit("error", new Error("network is unreachable"));
    (await socketOf("a")).emit("error", new Error("connection refused"));
    await assert.rejects(result, /connection refused/);
  });

  it("closes its sockets when the time is up", async () => {
    const { result, sockets } = startDial(["a", "b"], 1);
    await assert.rejects(result, /i\/o timeout/);
    assert.ok(sockets.length > 0 && sockets.every(({ destroyed }) => destroyed));
  });
});
