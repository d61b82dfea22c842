import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Permission_Type } from "../../../codec/gen/authpb/auth_pb.ts";
import {
  AuthEnableRequestSchema,
  AuthEnableResponseSchema,
  AuthRoleAddRequestSchema,
  AuthRoleAddResponseSchema,
  AuthRoleGrantPermissionRequestSchema,
  AuthRoleGrantPermissionResponseSchema,
  AuthUserAddRequestSchema,
  AuthUserAddResponseSchema,
  AuthUserGrantRoleRequestSchema,
  AuthUserGrantRoleResponseSchema,
} from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { FakeTokens, fakeAuthentication } from "../../../server/auth/testing/fake-tokens.ts";
import { bytes, ConcurrencyFixture, held } from "../waiters/testing/concurrency-fixture.ts";

const denied = "etcdserver: permission denied";

/**
 * Enables authentication. `alice` may read and write `a/`; `bob` has no permissions. Each user's token is its
 * name.
 */
async function secured(): Promise<{ fixture: ConcurrencyFixture; tokens: FakeTokens }> {
  const tokens = new FakeTokens();
  const fixture = await ConcurrencyFixture.start({ authentication: fakeAuthentication(tokens) });
  await fixture.grant(1n, 2n, 3n);
  const auth = "/etcdserverpb.Auth";
  for (const name of ["root", "alice", "bob"]) {
    await fixture.call(`${auth}/UserAdd`, [AuthUserAddRequestSchema, AuthUserAddResponseSchema], {
      name,
      password: name,
    });
  }
  for (const [user, role] of [
    ["root", "root"],
    ["alice", "locker"],
  ] as const) {
    await fixture.call(`${auth}/RoleAdd`, [AuthRoleAddRequestSchema, AuthRoleAddResponseSchema], {
      name: role,
    });
    await fixture.call(
      `${auth}/UserGrantRole`,
      [AuthUserGrantRoleRequestSchema, AuthUserGrantRoleResponseSchema],
      { user, role },
    );
  }
  const perm = { permType: Permission_Type.READWRITE, key: bytes("a/"), rangeEnd: bytes("a0") };
  await fixture.call(
    `${auth}/RoleGrantPermission`,
    [AuthRoleGrantPermissionRequestSchema, AuthRoleGrantPermissionResponseSchema],
    { name: "locker", perm },
  );
  const enabled = await fixture.call(
    `${auth}/AuthEnable`,
    [AuthEnableRequestSchema, AuthEnableResponseSchema],
    {},
  );
  assert.ok(typeof enabled.outcome() === "object", String(enabled.outcome()));
  for (const name of ["root", "alice", "bob"]) tokens.users.set(name, name);
  return { fixture, tokens };
}

describe("Lock, with authentication", () => {
  it("requires read and write permission on the lock's keys", async () => {
    const { fixture } = await secured();
    assert.equal(held(await fixture.lock("a", 1n)), "etcdserver: user name is empty");
    fixture.token = "bob";
    assert.equal(held(await fixture.lock("a", 1n)), denied);
    assert.equal((await fixture.unlock("a/1")).outcome(), denied);
    fixture.token = "wrong";
    assert.equal(held(await fixture.lock("a", 1n)), "etcdserver: invalid auth token");
    fixture.token = "alice";
    assert.equal(held(await fixture.lock("b", 1n)), denied);
    assert.equal(held(await fixture.lock("a", 1n)), "a/1");
    assert.ok(typeof (await fixture.unlock("a/1")).outcome() === "object");
  });

  it("keeps waiting after the token expires", async () => {
    const { fixture, tokens } = await secured();
    fixture.token = "alice";
    await fixture.lock("a", 1n);
    const [cancelled, kept] = [await fixture.lock("a", 2n), await fixture.lock("a", 3n)];
    tokens.users.delete("alice");
    cancelled.cancel();
    await fixture.run();
    assert.deepEqual(await fixture.keys("a/1", "a/2", "a/3"), ["a/1", "a/3"]);
    fixture.token = "root";
    await fixture.unlock("a/1");
    assert.equal(held(kept), "a/3");
  });
});
