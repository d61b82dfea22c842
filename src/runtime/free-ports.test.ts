import assert from "node:assert/strict";
import { createServer } from "node:net";
import { it } from "node:test";
import { freePorts } from "./free-ports.ts";

it("returns the requested ports and substitutes those in use", async () => {
  const [free, taken] = (await freePorts([0, 0])) as [number, number];
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(taken, "127.0.0.1", resolve));
  try {
    const [first, second, third] = await freePorts([free, taken, free]);
    assert.equal(first, free);
    assert.equal(new Set([free, taken, second, third]).size, 4);
  } finally {
    server.close();
  }
});
