import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { FreePorts } from "./free-ports.ts";

it("returns the preferred ports, and substitutes those in use from below the ephemeral range", async () => {
  const [reserved, ports] = [new FreePorts(), new FreePorts()];
  const [free, taken] = [await reserved.take(), await reserved.take()];
  const server = createServer().listen(taken, "127.0.0.1");
  await once(server, "listening");
  try {
    assert.equal(await ports.take(free), free);
    const substitutes = [await ports.take(taken), await ports.take(free)];
    assert.equal(new Set([free, taken, ...substitutes]).size, 4);
    assert.ok(Math.max(free, taken, ...substitutes) < 32_768);
  } finally {
    server.close();
    await Promise.all([reserved.release(), ports.release()]);
  }
});

it("gives an unbound port to no other caller until it is released", async () => {
  // Outside the default range, where a parallel test could take the released port.
  const owner = new FreePorts(19_000, 19_999);
  const port = await owner.take();
  const other = new FreePorts(port, port);
  await assert.rejects(other.take(), { message: `no free port on 127.0.0.1 from ${port} to ${port}` });
  await owner.release();

  // Deno can report that a UDP socket is closed before it closes the file descriptor.
  const take = () => other.take();
  const isDeno = process.versions["deno"] !== undefined;
  assert.equal(await (isDeno ? eventually("the port is free", take, { retryOnError: true }) : take()), port);
  await other.release();
});
