/** The cases of all methods, followed by those that come closest to the limits of a member with 128 MiB. */
import { nestedTxn } from "../../../../src/codec/testing/nested-txn.ts";
import { type Case, cases as casesOfAllMethods } from "./cases.ts";
import { bytes, type Fixture, fieldBytes, largeKey, long, sharedLease, times, under } from "./fixture.ts";

/** With the transactions that nest them, these are just below the default limit. */
const opsMax = 15_800;
const manyLeases = 100_000;
const manyUsers = 10_000;
const manyPermissions = 10_000;
const nestedKeys = 400;

const put = { request_put: { key: bytes("txn") } };
const smallKey = (index: number) => bytes(`small/${index}`);
const isPositive = { result: 1, target: 0, version: 0n };
const largestTxn = (opAt: (index: number, call: number) => object): Pick<Case, "request" | "bytesMin"> => ({
  request: (_, call) => nestedTxn(opsMax, (index) => opAt(index, call)),
  bytesMin: opsMax,
});

/** A writing transaction of half as many nested ones, each with one compare. */
const withCompares = (compareAt: (index: number) => object) => () =>
  nestedTxn(opsMax / 2, (index) => (index === 0 ? put : { request_txn: { compare: [compareAt(index)] } }));

/** Runs `prepare` before the first call to each member. */
function once(prepare: (f: Fixture) => Promise<unknown>, request: object = {}): Case["request"] & object {
  const prepared = new WeakSet<Fixture>();
  return async (f) => {
    if (!prepared.has(f)) await prepare(f);
    prepared.add(f);
    return request;
  };
}

/** `requestOf` receives the range of the large values that fit into the largest response. */
const ofLargestResponse = (requestOf: (range: object) => object): Pick<Case, "request" | "bytesMin"> => ({
  request: ({ size }) =>
    requestOf({ ...under("large/"), range_end: bytes(largeKey(size.valuesPerResponse)) }),
  bytesMin: (size) => size.valuesPerResponse * fieldBytes,
});

const transactions: Case[] = [
  { name: "KV/Txn of the most empty transactions", ...largestTxn(() => ({ request_txn: {} })) },
  {
    name: "KV/Txn of the most gets",
    ...largestTxn((index) => ({ request_range: { key: smallKey(index) } })),
  },
  {
    name: "KV/Txn of the most puts with previous values",
    ...largestTxn((index) => ({
      request_put: { key: smallKey(index), ignore_value: true, lease: sharedLease, prev_kv: true },
    })),
  },
  {
    name: "KV/Txn of the most puts of new keys",
    ...largestTxn((index, call) => ({ request_put: { key: bytes(`new/${call}/${index}`) } })),
    cleanUp: (f, call) => f.call("KV/DeleteRange", under(`new/${call}/`)),
  },
  {
    name: "KV/Txn of the most range deletions with previous values",
    async request(f, call) {
      await f.putSmallKeys(`gone${call}/`, opsMax);
      return nestedTxn(opsMax, (index) => {
        const key = `gone${call}/${index}`;
        return { request_delete_range: { key: bytes(key), range_end: bytes(`${key}!`), prev_kv: true } };
      });
    },
    bytesMin: opsMax * 100,
  },
  {
    name: "KV/Txn that writes after the most overlapping range compares",
    request: withCompares((index) => ({ ...isPositive, ...under("small/"), key: smallKey(index) })),
  },
  {
    name: "KV/Txn that writes after the most compares of a large value",
    request: withCompares(() => ({ key: bytes(largeKey(1)), result: 1, target: 3, value: bytes("") })),
  },
  {
    name: "KV/Txn that writes and counts overlapping ranges",
    request: () => ({
      success: [
        put,
        ...times(127, (index) => ({
          request_range: { ...under("small/"), key: smallKey(index), count_only: true },
        })),
      ],
    }),
  },
  {
    name: "KV/Txn that writes and filters a range",
    request: () => ({ success: [put, { request_range: { ...under("small/"), max_mod_revision: 1n } }] }),
  },
  {
    name: "KV/Txn with the largest response",
    ...ofLargestResponse((range) => ({ success: [{ request_range: range }] })),
  },
  {
    name: "KV/Txn that writes, with the largest response",
    ...ofLargestResponse((range) => ({ success: [put, { request_range: range }] })),
  },
  {
    // Its entries are large, but change nothing, so the size of the changes never makes a flush due.
    name: "KV/Txn that loses a large compare-and-swap",
    request: () => ({
      compare: [{ ...isPositive, key: bytes("absent") }],
      success: [{ request_put: { key: bytes("absent"), value: bytes(long("")) } }],
    }),
    repeats: 10,
  },
];

const ranges: Case[] = [
  {
    name: "KV/Range with the largest sorted response",
    ...ofLargestResponse((range) => ({ ...range, sort_target: 3, sort_order: 2 })),
  },
  {
    name: "KV/Range of small values, sorted",
    request: () => ({ ...under("small/"), sort_target: 3, sort_order: 2 }),
    bytesMin: (size) => size.smallKeys * 100,
  },
  {
    name: "KV/Range of nested long keys",
    request: once(async (f) => {
      for (let depth = 1; depth <= nestedKeys; depth++) await f.put(long("nested/", 37 * depth), "");
    }, under("nested/")),
    bytesMin: (37 * nestedKeys ** 2) / 2,
  },
  {
    name: "KV/DeleteRange with large previous values",
    async request(f, call) {
      for (let index = 0; index < 8; index++) await f.put(`gone${call}/${index}`, long(""));
      return { ...under(`gone${call}/`), prev_kv: true };
    },
    bytesMin: 8 * fieldBytes,
  },
  {
    name: "KV/Put of the longest key",
    request: (_, call) => ({ key: bytes(long(`longest/${call}`)), prev_kv: true }),
    cleanUp: (f) => f.call("KV/DeleteRange", under("longest/")),
  },
];

const manyUsersAdded = once((f) =>
  f.repeat(manyUsers, (index) =>
    f.call("Auth/UserAdd", { name: `user-${index}`, options: { no_password: true } }),
  ),
);
const permissionAt = (index: number) => ({ permType: 2, ...under(`granted/${index}/`) });
const largeRoleAdded = once(async (f) => {
  await f.call("Auth/RoleAdd", { name: "large" });
  await f.repeat(manyPermissions, (index) =>
    f.call("Auth/RoleGrantPermission", { name: "large", perm: permissionAt(index) }),
  );
});
const ofLargeRole = (requestOf: (call: number) => object) => async (f: Fixture, call: number) => {
  await largeRoleAdded(f, call);
  return requestOf(call);
};

const roles: Case[] = [
  {
    name: "Auth/RoleGet of 10,000 permissions",
    request: ofLargeRole(() => ({ role: "large" })),
    bytesMin: 20 * manyPermissions,
  },
  {
    name: "Auth/RoleRevokePermission of one of 10,000",
    request: ofLargeRole((call) => ({ role: "large", ...under(`granted/${call}/`) })),
    cleanUp: (f, call) => f.call("Auth/RoleGrantPermission", { name: "large", perm: permissionAt(call) }),
  },
  {
    name: "Auth/RoleGrantPermission beside 10,000",
    request: ofLargeRole((call) => ({ name: "large", perm: permissionAt(-1 - call) })),
  },
  {
    name: "Auth/RoleDelete of a role of 10,000 users",
    async request(f, call) {
      await manyUsersAdded(f, call);
      const role = `common-${call}`;
      await f.call("Auth/RoleAdd", { name: role });
      await f.repeat(manyUsers, (index) => f.call("Auth/UserGrantRole", { user: `user-${index}`, role }));
      return { role };
    },
  },
];

const leaseOfLongKeys = (ID: bigint, count: number) =>
  once(
    async (f) => {
      await f.call("Lease/LeaseGrant", { ID, TTL: 86_400n });
      await f.repeat(count, (index) =>
        f.call("KV/Put", { key: bytes(long(`leased/${ID}/${index}/`, 10_000)), lease: ID }),
      );
    },
    { ID, keys: true },
  );

const manyLeasesGranted = once(async (f) => {
  const { leases } = await f.call<{ leases: unknown[] }>("Lease/LeaseLeases");
  await f.repeat(manyLeases - leases.length, () => f.call("Lease/LeaseGrant", { TTL: 86_400n }));
  // These cases are about the leases. The history of earlier cases would only make each call longer.
  await f.compact();
});

/** These come last, because their leases and users stay in memory. */
const lists: Case[] = [
  {
    name: "Explore/ListLevel of a full page of branches",
    request: once((f) => f.putSmallKeys("tree/", 20_000, 0n, "/leaf"), {
      ...under("tree/"),
      separator: bytes("/"),
      prefix_length: 5n,
      count: true,
    }),
    bytesMin: 150_000,
  },
  {
    name: "Lease/LeaseTimeToLive with the most key bytes",
    request: leaseOfLongKeys(2_000_000n, 2_500),
    bytesMin: 25_000_000,
  },
  {
    name: "Lease/LeaseTimeToLive with too many key bytes",
    request: leaseOfLongKeys(2_000_001n, 2_600),
    error: /the keys of the lease need more than/,
  },
  {
    name: "Auth/UserList of 10,000 users",
    request: manyUsersAdded,
    bytesMin: 10 * manyUsers,
  },
  ...roles,
  { name: "Lease/LeaseLeases of 100,000 leases", request: manyLeasesGranted, bytesMin: 8 * manyLeases },
  { name: "Maintenance/Hash of 100,000 leases", request: manyLeasesGranted },
  { name: "Maintenance/Snapshot of 100,000 leases", request: manyLeasesGranted, bytesMin: 8 * manyLeases },
];

export const smallMemberCases: readonly Case[] = [...casesOfAllMethods, ...transactions, ...ranges, ...lists];
