import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { nestedTxn } from "../../../codec/testing/nested-txn.ts";
import { startTestApp, type TestApp } from "../testing/test-app.ts";

const tooManyOps = /etcdserver: too many operations in txn request/;

describe("the limit on a transaction's tree, as JSON", () => {
  let app: TestApp;
  before(async () => {
    app = await startTestApp();
  });
  after(() => app?.stop());

  for (const path of ["/v3/kv/txn", "/etcdserverpb.KV/Txn"]) {
    const post = async (request: object) => {
      const headers = { "Content-Type": "application/json" };
      const response = await fetch(app.url + path, {
        method: "POST",
        headers,
        body: JSON.stringify(request),
      });
      return { status: response.status, text: await response.text() };
    };

    it(`${path} serves the largest one`, async () => {
      // With the 546 transactions that nest them, these are 16,384 operations.
      const { status, text } = await post(nestedTxn(15_838, () => ({ request_txn: {} })));
      assert.equal(status, 200, text.slice(0, 200));
    });

    it(`${path} rejects a larger one before it is parsed`, async () => {
      const invalidKey = { request_put: { key: 7 as never } };
      assert.match((await post(nestedTxn(15_839, () => invalidKey))).text, tooManyOps);
    });

    it(`${path} reports the same error if the JSON also has too many values`, async () => {
      assert.match((await post(nestedTxn(120_000, () => ({ request_txn: {} })))).text, tooManyOps);
    });
  }
});
