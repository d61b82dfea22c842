import assert from "node:assert/strict";
import { it } from "node:test";
import { ClientError } from "../../client/client-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { readObject } from "../file/read-files.ts";
import { AccountQueue } from "./account-queue.ts";
import { planAccounts } from "./plan-accounts.ts";

it("a token of an unknown user deletes only users who cannot be its owner", async () => {
  const store = { rolesOf: async (name) => (name === "admin" ? ["root"] : []) };
  const plan = (name) =>
    planAccounts(store, readObject("file", { users: { [name]: { absent: true } } }, {}), undefined);

  await assert.rejects(plan("admin"), /admin may own the token of this import/);
  assert.equal((await plan("other"))[0].action, "delete");
});

it("a few passwords are checked at once", async () => {
  let inFlight = 0;
  let inFlightMax = 0;
  const checkPassword = async () => {
    inFlightMax = Math.max(inFlightMax, ++inFlight);
    await new Promise(setImmediate);
    inFlight--;
    return "differs";
  };

  const names = [..."abcdefghij"];
  const users = Object.fromEntries(names.map((name) => [name, { password: "p" }]));
  const changes = await planAccounts(
    { rolesOf: async () => [], checkPassword },
    readObject("file", { users }, {}),
    "a",
  );
  assert.equal(changes.map(({ name }) => name).join(""), "bcdefghija");
  assert.equal(inFlightMax, 4);
});

it("a change that another client has made and undone is a conflict", async () => {
  const exists = errors.roleAlreadyExist();
  const store = { permissionsOf: async () => undefined, addRole: () => Promise.reject(exists) };
  const accounts = readObject("file", { roles: { r: [] } }, {});

  const queue = new AccountQueue(store, accounts, "", await planAccounts(store, accounts, ""));
  await assert.rejects(queue.apply(queue.take()), /role name already exists/);
});

it("a change without a response is repeated only if the cluster lacks it, and not for ever", async () => {
  const attemptsWith = async (appliedAt: number) => {
    let attempts = 0;
    const store = {
      permissionsOf: async () => (attempts >= appliedAt ? new Map() : undefined),
      async addRole() {
        attempts++;
        throw new ClientError(errors.contextDeadlineExceeded());
      },
    };
    const accounts = readObject("file", { roles: { r: [] } }, {});
    const queue = new AccountQueue(store, accounts, "", await planAccounts(store, accounts, ""));
    return [await queue.apply(queue.take()).catch(() => "failed"), attempts];
  };

  assert.deepEqual(await attemptsWith(1), [true, 1]);
  assert.deepEqual(await attemptsWith(2), [true, 2]);
  assert.deepEqual(await attemptsWith(100), ["failed", 4]);
});
