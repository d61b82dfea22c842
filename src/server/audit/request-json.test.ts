import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, encode, schemaOf, toBinary } from "../../codec/messages.ts";
import { nestedTxn } from "../../codec/testing/nested-txn.ts";
import { requestJson } from "./request-json.ts";

it("names the certificates and secrets that a change of the trust state revokes", () => {
  const change = {
    retired: [{ id: "old" }],
    certificates: [{ serial: "1f", user: "app", status: "revoked" }],
    secretId: "new",
  };
  const text = requestJson(schemaOf("TrustChange"), toBinary("TrustChange", create("TrustChange", change)));

  assert.deepEqual(JSON.parse(text!), {
    retired: [{ id: "old" }],
    certificates: [{ serial: "1f", user: "app", status: "revoked" }],
    secret_id: "new",
  });
});

describe("the audit record of a denied transaction", () => {
  const jsonOf = (count: number) =>
    requestJson(
      schemaOf("TxnRequest"),
      encode(
        "TxnRequest",
        nestedTxn(count, () => ({ request_txn: {} })),
      ),
    );

  it("has its first operations, unless it has too many to decode", () => {
    assert.match(jsonOf(15_000)!, /^\{"success":/);
    assert.equal(jsonOf(20_000), undefined);
  });
});
