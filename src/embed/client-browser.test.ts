/**
 * The `typed-client` suite runs this entry point in Chromium. It needs only `fetch`, which every runtime has.
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import { connect } from "../client/entry/client-browser.ts";
import { Etcd } from "./index.ts";

it("the browser client writes over gRPC-web", async () => {
  await using etcd = await Etcd.start({ memory: true });
  await using client = await connect(etcd.endpoint);
  await client.kv.put("k", "v");
  assert.equal((await etcd.client.kv.get("k"))?.value, "v");
});

it("the browser client rejects the options that a browser cannot honour", async () => {
  await assert.rejects(connect({ tls: {} }), /options\.tls is not available in a browser/);
  await assert.rejects(connect({ autoSyncIntervalMs: 1000 }), /autoSyncIntervalMs is not available/);
});
