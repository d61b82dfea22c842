import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  Auth,
  AuthEnableRequestSchema,
  AuthEnableResponseSchema,
  AuthenticateRequestSchema,
  AuthenticateResponseSchema,
  AuthRoleAddRequestSchema,
  AuthRoleAddResponseSchema,
  AuthUserAddRequestSchema,
  AuthUserAddResponseSchema,
  AuthUserChangePasswordRequestSchema,
  AuthUserChangePasswordResponseSchema,
  AuthUserGrantRoleRequestSchema,
  AuthUserGrantRoleResponseSchema,
} from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { FakeTokens, fakeAuthentication } from "../../../server/auth/testing/fake-tokens.ts";
import { ConcurrencyFixture } from "../waiters/testing/concurrency-fixture.ts";

const service = `/${Auth.typeName}`;

/**
 * Starts a member with authentication enabled and users root and alice. Password checks block until the test
 * releases them.
 */
async function secured() {
  const tokens = new FakeTokens();
  const fake = fakeAuthentication(tokens);
  const held: (() => void)[] = [];
  const hasher = {
    hash: fake.hasher.hash,
    async matches(password: string, hash: string) {
      await new Promise<void>((resolve) => held.push(resolve));
      return fake.hasher.matches(password, hash);
    },
  };
  const fixture = await ConcurrencyFixture.start({ authentication: { ...fake, hasher } });
  for (const name of ["root", "alice"]) {
    const schemas = [AuthUserAddRequestSchema, AuthUserAddResponseSchema] as const;
    await fixture.call(`${service}/UserAdd`, schemas, { name, password: name });
  }
  const addRole = (name: string) =>
    fixture.call(`${service}/RoleAdd`, [AuthRoleAddRequestSchema, AuthRoleAddResponseSchema], { name });
  await addRole("root");
  const grant = [AuthUserGrantRoleRequestSchema, AuthUserGrantRoleResponseSchema] as const;
  await fixture.call(`${service}/UserGrantRole`, grant, { user: "root", role: "root" });
  await fixture.call(`${service}/AuthEnable`, [AuthEnableRequestSchema, AuthEnableResponseSchema], {});
  tokens.users.set("root", "root");
  fixture.token = "root";
  return {
    fixture,
    held,
    addRole,
    logIn: (name: string, password: string) =>
      fixture.call(`${service}/Authenticate`, [AuthenticateRequestSchema, AuthenticateResponseSchema], {
        name,
        password,
      }),
    async finishChecks() {
      for (const release of held.splice(0)) release();
      await fixture.run();
    },
  };
}

describe("Authenticate", () => {
  it("verifies a password only once when users and roles change during the check", async () => {
    const { held, addRole, logIn, finishChecks } = await secured();
    const login = await logIn("alice", "alice");
    assert.ok(typeof (await addRole("other")).outcome() === "object");
    await finishChecks();
    assert.equal(held.length, 0);
    const outcome = login.outcome();
    assert.ok(typeof outcome === "object" && outcome.token !== "", String(outcome));
  });

  it("rejects a password that was changed during the check", async () => {
    const { fixture, held, logIn, finishChecks } = await secured();
    const login = await logIn("alice", "alice");
    const change = [AuthUserChangePasswordRequestSchema, AuthUserChangePasswordResponseSchema] as const;
    await fixture.call(`${service}/UserChangePassword`, change, { name: "alice", password: "new" });
    await finishChecks();
    assert.equal(login.outcome(), undefined);
    assert.equal(held.length, 1);
    await finishChecks();
    assert.equal(login.outcome(), "etcdserver: authentication failed, invalid user ID or password");
  });
});
