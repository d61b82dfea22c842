import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { freePort } from "../../../test/framework/ports.ts";
import { configFromObject } from "../../config/from-object.ts";
import { silentLogger } from "../../lib/logger.ts";
import { openBootstrapListener } from "./auto-host.ts";

describe("a member that waits for its cluster", () => {
  it("is live but not ready, and releases its ports on close", { timeout: 60_000 }, async () => {
    const url = `http://127.0.0.1:${await freePort()}`;
    const config = configFromObject({
      storageBackend: "memory",
      listenMetricsUrls: url,
      listenPeerUrls: "http://127.0.0.1:0",
    });
    const health = await openBootstrapListener(config, silentLogger);
    try {
      assert.equal((await fetch(`${url}/livez`)).status, 200);
      const ready = await fetch(`${url}/readyz`);
      assert.equal(ready.status, 503);
      assert.match(await ready.text(), /linearizable_read failed: waiting to join a cluster/);
      await assert.rejects(openBootstrapListener(config, silentLogger), { code: "EADDRINUSE" });
    } finally {
      await health.close();
    }
    await (await openBootstrapListener(config, silentLogger)).close();
  });
});
