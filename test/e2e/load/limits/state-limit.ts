/** Fills the share of the memory limit that leases, users, roles and permissions may have. */
import assert from "node:assert/strict";
import { GrpcError } from "../../../framework/grpc-client.ts";
import { bytes, capacityOf, Fixture, long, under } from "./fixture.ts";
import { startLimited, whileAlive } from "./limited-cluster.ts";
import type { Context } from "./part.ts";

/** What a member with 128 MiB must admit. It also has as many permissions as users. */
const promisedLeases = 100_000;
const promisedUsers = 10_000;
/** A member that admits this many times its promise has no limit. */
const excessMax = 3;
/** More than the concurrent grants by which a member may exceed its limit. */
const revokedLeases = 100;
const resourceExhausted = 8;

export function checkStateLimit({ report, binary, dir }: Context, limitMiB: number): Promise<void> {
  const check = async () => {
    await using cluster = await startLimited({ binary, dir, limitMiB });
    const fixture = new Fixture(cluster.urls[0]!);
    await whileAlive(cluster.members, () => fillAndRelease(fixture, capacityOf(limitMiB)));
  };
  return report.check(`state: ${limitMiB} MiB reject leases and accounts beyond their limit`, check, 900_000);
}

const grant = (fixture: Fixture, ID = 0n) => fixture.call("Lease/LeaseGrant", { ID, TTL: 86_400n });
const addUser = (fixture: Fixture, name: string) =>
  fixture.call("Auth/UserAdd", { name, options: { no_password: true } });
const permit = (fixture: Fixture, prefix: string) =>
  fixture.call("Auth/RoleGrantPermission", { name: "role", perm: { permType: 2, ...under(prefix) } });

function isAtLimit(error: unknown): boolean {
  const isExhausted = error instanceof GrpcError && error.code === resourceExhausted;
  return isExhausted && /^etclite:.*--memory-limit/.test(error.message);
}

async function fillAndRelease(fixture: Fixture, capacity: number): Promise<void> {
  const leases = Math.floor(capacity * promisedLeases);
  const users = Math.floor(capacity * promisedUsers);
  await fixture.call("Auth/RoleAdd", { name: "role" });
  await fixture.repeat(users, (index) => addUser(fixture, `user-${index}`));
  await fixture.repeat(users, (index) => permit(fixture, `granted/${index}/`));
  await fixture.repeat(leases, (index) => grant(fixture, BigInt(index + 1)));

  const furtherLeases = await grantUntilRejected(fixture, (excessMax - 1) * leases);
  console.log(`  admitted ${leases + furtherLeases} leases with ${users} users and ${users} permissions`);

  // These are larger than the lease that did not fit.
  const name = long("further", 1_000);
  await assert.rejects(addUser(fixture, name), isAtLimit);
  await assert.rejects(fixture.call("Auth/RoleAdd", { name }), isAtLimit);
  await assert.rejects(permit(fixture, `${name}/`), isAtLimit);

  await fixture.call("KV/Put", { key: bytes("key"), lease: 1n });
  const { TTL } = await fixture.call<{ TTL: bigint }>("Lease/LeaseKeepAlive", { ID: 1n });
  assert.equal(TTL, 86_400n);

  await fixture.repeat(revokedLeases, (index) =>
    fixture.call("Lease/LeaseRevoke", { ID: BigInt(index + 1) }),
  );
  await grant(fixture);
  await addUser(fixture, name);
}

/** Resolves to the number of leases that were granted. */
async function grantUntilRejected(fixture: Fixture, countMax: number): Promise<number> {
  let granted = 0;
  let isFull = false;
  const tryGrant = async () => {
    if (isFull) return;
    try {
      await grant(fixture);
      granted++;
    } catch (error) {
      if (!isAtLimit(error)) throw error;
      isFull = true;
    }
  };
  await fixture.repeat(countMax, tryGrant);

  // Concurrent grants may have been rejected for each other, so the last ones are sent one at a time.
  isFull = false;
  while (!isFull && granted <= countMax) await tryGrant();
  assert.ok(isFull, `${granted} further leases were granted, and none was rejected`);
  return granted;
}
