import assert from "node:assert/strict";
import { it } from "node:test";
import { followsMoves } from "./peer-port.ts";

it("accepts reported addresses only with `auto`, and if every peer is authenticated", () => {
  const auto = { initialClusterState: "auto" } as const;
  assert.equal(followsMoves(auto, { isRequired: true }), true);
  assert.equal(followsMoves(auto, { isRequired: false }), false);
  assert.equal(followsMoves(auto, undefined), false);
  assert.equal(followsMoves({ initialClusterState: "new" }, { isRequired: true }), false);
});
