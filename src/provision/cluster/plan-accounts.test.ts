import assert from "node:assert/strict";
import { it } from "node:test";
import { readObject } from "../file/read-files.ts";
import { planAccounts } from "./plan-accounts.ts";

it("a token of an unknown user deletes only users who cannot be its owner", async () => {
  const store = { rolesOf: async (name) => (name === "admin" ? ["root"] : []) };
  const plan = (name) =>
    planAccounts(store, readObject("file", { users: { [name]: { absent: true } } }, {}), undefined);

  await assert.rejects(plan("admin"), /admin may own the token of this import/);
  assert.equal((await plan("other"))[0].action, "delete");
});
