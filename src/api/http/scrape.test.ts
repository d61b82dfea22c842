import assert from "node:assert/strict";
import { it } from "node:test";
import { callHandler } from "../../transport/testing/standard-fetch.ts";
import { createMetricsHandler } from "./app.ts";
import { testHttpOptions } from "./testing/test-app.ts";

it("renders once for concurrent scrapes on all ports, and again for a later one", async () => {
  const options = testHttpOptions(new Map());
  let renderings = 0;
  options.metrics.observed("counter", "renderings", "Renderings.", () => ++renderings);
  const handlers = [createMetricsHandler(options), createMetricsHandler(options)];
  const scrape = async (_: unknown, at: number) => {
    const request = new Request("http://localhost/metrics");
    const response = await callHandler(handlers[at % 2]!, request, { address: "", secure: false });
    return /^renderings (\d+)$/m.exec(await response.text())?.[1];
  };
  assert.deepEqual(new Set(await Promise.all(Array.from({ length: 50 }, scrape))), new Set(["1"]));
  assert.equal(await scrape(undefined, 0), "2");
});
