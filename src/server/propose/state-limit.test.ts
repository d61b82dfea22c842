import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, testSettings } from "../../../test/framework/test-server.ts";
import { encodeLeaseGrantRequest } from "../../codec/lease.ts";
import { memoryBudget } from "../../config/memory-budget.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { AuthState } from "../../state/auth/auth-state.ts";
import { addRole, deleteRole, grantPermission, revokePermission } from "../../state/auth/roles.ts";
import { addUser, deleteUser, grantRole, revokeRole } from "../../state/auth/users.ts";
import { leaseFootprint } from "../../state/lease/lease.ts";
import { requestKinds as kinds } from "../../state/requests/all-kinds.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";

const origin = { path: "", peer: { address: "" }, metadata: new Map() };
const hashedPassword = Buffer.alloc(60).toString("base64");
const remedy = /^etclite: leases, users.* more than 1MiB .* raise --memory-limit/;

async function start() {
  const test = await startTestServer({ settings: { ...testSettings, stateBytesMax: 10_000 } });
  const send = (request) =>
    new Promise<string>((resolve) =>
      test.server.propose({ ...request, origin }, (error) => resolve(error?.message ?? "ok")),
    );
  const grant = (id: number) => {
    const request = { id: BigInt(id), ttlSeconds: 100 };
    return send({ kind: kinds.leaseGrant, request, bytes: encodeLeaseGrantRequest(request) });
  };
  const outcomeOf = async (sent: Promise<string>) => {
    await test.run();
    return sent;
  };
  const change = (kind, init) => outcomeOf(send(proposalOf(kind, init)));
  return { ...test, grant, change, outcomeOf, ownGrant: test.grant };
}

describe("the limit on leases, users, roles and permissions", () => {
  it("holds in a burst of grants, and a revocation makes room", async () => {
    const test = await start();
    const grants = Array.from({ length: 100 }, (_, index) => test.grant(index + 1));
    await test.run();
    const outcomes = await Promise.all(grants);
    assert.equal(test.server.lessor.size, Math.floor(10_000 / leaseFootprint));
    assert.match(outcomes.at(-1)!, remedy);
    assert.match(test.server.stateLimit.problem()!, /^its leases, users and roles take/);

    await test.revoke(1n);
    assert.equal(await test.outcomeOf(test.grant(1)), "ok");
  });

  it("rejects what is new, and no change of what exists", async () => {
    const test = await start();
    const perm = { permType: 2, key: encodeUtf8("key") };
    await test.change(kinds.authUserAdd, { name: "user", hashedPassword });
    for (const name of ["role", "other"]) await test.change(kinds.authRoleAdd, { name });
    await test.change(kinds.authRoleGrantPermission, { name: "role", perm });
    await test.change(kinds.authUserGrantRole, { user: "user", role: "role" });
    // Like entries of a member with more memory, which apply does not reject.
    for (let id = 1n; id <= 50n; id++) await test.ownGrant(id, 100);
    assert.equal(test.server.lessor.size, 50);

    const additions = [
      [kinds.authUserAdd, { name: "new", hashedPassword }],
      [kinds.authRoleAdd, { name: "new" }],
      [kinds.authRoleGrantPermission, { name: "other", perm }],
      [kinds.authUserGrantRole, { user: "user", role: "other" }],
      [kinds.authUserChangePassword, { name: "user", hashedPassword: hashedPassword.repeat(10) }],
    ];
    for (const [kind, init] of additions) assert.match(await test.change(kind, init), remedy, kind.name);

    const changes = [
      [kinds.authRoleGrantPermission, { name: "role", perm: { ...perm, permType: 0 } }],
      [kinds.authUserGrantRole, { user: "user", role: "role" }],
      [kinds.authUserChangePassword, { name: "user", hashedPassword }],
      [kinds.authRoleDelete, { role: "other" }],
    ];
    for (const [kind, init] of changes) assert.equal(await test.change(kind, init), "ok", kind.name);
    assert.match(await test.change(kinds.authRoleAdd, { name: "role" }), /already exists/);
  });

  it("counts bytes, so that one long name is rejected", async () => {
    const test = await start();
    assert.match(await test.change(kinds.authRoleAdd, { name: "r".repeat(10_000) }), remedy);
  });

  it("admits 100,000 leases at 128 MiB, with 10,000 users that have a role and a permission each", () => {
    const state = new AuthState();
    const name = "device-0123456789";
    const key = encodeUtf8(`/devices/${name}/`);
    addUser(state, { name, hashedPassword, noPassword: false });
    addRole(state, name);
    grantPermission(state, name, { type: 2, key, rangeEnd: encodeUtf8(`/devices/${name}0`) });
    grantRole(state, name, name);

    const { stateBytes } = memoryBudget({ memoryLimitBytes: 128 * 1024 * 1024 }, 0);
    assert.ok(100_000 * leaseFootprint + 10_000 * state.footprint <= stateBytes);
  });
});

it("the footprint of users and roles after random changes equals that after a restart", () => {
  const seed = randomSeed();
  const random = new Prng(seed);
  const name = () => "n".repeat(1 + random.below(4));
  const range = () => ({ type: random.below(3), key: encodeUtf8(name()), rangeEnd: new Uint8Array(0) });
  const state = new AuthState();
  const changes = [
    () => addUser(state, { name: name(), hashedPassword, noPassword: false }),
    () => addRole(state, name()),
    () => grantRole(state, name(), name()),
    () => grantPermission(state, name(), range()),
    () => grantPermission(state, name(), range()),
    () => revokePermission(state, name(), range()),
    () => revokeRole(state, name(), name()),
    () => (random.below(2) === 0 ? deleteUser(state, name()) : deleteRole(state, name())),
  ];

  const rows = { auth: new Map(), authUsers: new Map(), authRoles: new Map() };
  for (let count = 0; count < 500; count++) {
    try {
      for (const { bucket, key, value } of changes[random.below(changes.length)]!()) {
        if (value === undefined) rows[bucket].delete(key);
        else rows[bucket].set(key, value);
      }
    } catch (error) {
      assert.ok(error.reason, `seed ${seed}: ${error}`);
    }

    const loaded = new AuthState();
    loaded.load(rows.auth, rows.authUsers, rows.authRoles);
    assert.equal(state.footprint, loaded.footprint, `seed ${seed}`);
  }
});
