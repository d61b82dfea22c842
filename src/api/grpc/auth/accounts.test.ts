import assert from "node:assert/strict";
import { it } from "node:test";
import { checkName } from "./accounts.ts";

it("rejects a name that exceeds the limit in bytes", () => {
  checkName("user", "käs", 4);
  const message = "etcdserver: role name is too long: 5 bytes, the maximum is 4";
  assert.throws(() => checkName("role", "käse", 4), { message });
});
