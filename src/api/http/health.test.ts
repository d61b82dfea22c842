import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { startTestApp, type TestApp } from "./testing/test-app.ts";

describe("health and metrics", () => {
  let app: TestApp;
  before(async () => {
    app = await startTestApp();
  });
  after(() => app?.stop());

  it("/health has etcd's content type and body", async () => {
    const healthy = await fetch(`${app.url}/health`);
    assert.equal(healthy.headers.get("content-type"), "text/plain; charset=utf-8");
    assert.equal(await healthy.text(), '{"health":"true","reason":""}');
  });

  it("/metrics accepts any method and /health only GET, as in etcd", async () => {
    for (const method of ["GET", "POST", "PUT", "DELETE"]) {
      const scrape = await fetch(`${app.url}/metrics`, { method });
      assert.equal(scrape.status, 200, method);
      assert.match(await scrape.text(), /^promhttp_metric_handler_requests_total/m);
    }
    const rejected = await fetch(`${app.url}/health`, { method: "POST" });
    assert.equal(rejected.status, 405);
    await rejected.text();
  });
});
