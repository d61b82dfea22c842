import assert from "node:assert/strict";
import { it } from "node:test";
import { TestServer } from "../../../../transport/testing/test-server.ts";
import { fetchServerMetrics } from "./server-metrics.ts";

it("takes an upstream response for metrics only if its status is 200", async () => {
  let status = 200;
  const server = await TestServer.start({ fetch: () => new Response("up 1\n", { status }) });
  const fetchMetrics = () => fetchServerMetrics(`127.0.0.1:${server.port}`, undefined);
  try {
    assert.equal(await fetchMetrics(), "up 1\n");
    status = 503;
    await assert.rejects(fetchMetrics(), /HTTP status 503/);
  } finally {
    await server.stop();
  }
});
