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
} from "../../gen/etcdserverpb/rpc_pb.ts";
import { FakeTokens, fakeAuthentication } from "../../server/auth/testing/fake-tokens.ts";
import { PlaceWorld } from "../waiters/testing/place-world.ts";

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
  const world = await PlaceWorld.start({ authentication: { ...fake, hasher } });
  for (const name of ["root", "alice"]) {
    const schemas = [AuthUserAddRequestSchema, AuthUserAddResponseSchema] as const;
    await world.asked(`${service}/UserAdd`, schemas, { name, password: name });
  }
  const addRole = (name: string) =>
    world.asked(`${service}/RoleAdd`, [AuthRoleAddRequestSchema, AuthRoleAddResponseSchema], { name });
  await addRole("root");
  const grant = [AuthUserGrantRoleRequestSchema, AuthUserGrantRoleResponseSchema] as const;
  await world.asked(`${service}/UserGrantRole`, grant, { user: "root", role: "root" });
  await world.asked(`${service}/AuthEnable`, [AuthEnableRequestSchema, AuthEnableResponseSchema], {});
  tokens.users.set("root", "root");
  world.token = "root";
  return {
    world,
    held,
    addRole,
    logIn: (name: string, password: string) =>
      world.asked(`${service}/Authenticate`, [AuthenticateRequestSchema, AuthenticateResponseSchema], {
        name,
        password,
      }),
    async look() {
      for (const release of held.splice(0)) release();
      await world.run();
    },
  };
}

describe("Authenticate", () => {
  it("verifies a password only once when users and roles change during the check", async () => {
    const { held, addRole, logIn, look } = await secured();
    const login = await logIn("alice", "alice");
    assert.ok(typeof (await addRole("other")).outcome() === "object");
    await look();
    assert.equal(held.length, 0);
    const outcome = login.outcome();
    assert.ok(typeof outcome === "object" && outcome.token !== "", String(outcome));
  });

  it("rejects a password that was changed during the check", async () => {
    const { world, held, logIn, look } = await secured();
    const login = await logIn("alice", "alice");
    const change = [AuthUserChangePasswordRequestSchema, AuthUserChangePasswordResponseSchema] as const;
    await world.asked(`${service}/UserChangePassword`, change, { name: "alice", password: "new" });
    await look();
    assert.equal(login.outcome(), undefined);
    assert.equal(held.length, 1);
    await look();
    assert.equal(login.outcome(), "etcdserver: authentication failed, invalid user ID or password");
  });
});
