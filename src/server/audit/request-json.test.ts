import assert from "node:assert/strict";
import { it } from "node:test";
import { create, schemaOf, toBinary } from "../../codec/messages.ts";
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
