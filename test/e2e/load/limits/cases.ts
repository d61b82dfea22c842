/**
 * For each method, the requests that cost the server most. `npm run check` fails if a method has none.
 */
import {
  accounts,
  bytes,
  type Fixture,
  fieldBytes,
  largeKey,
  long,
  type Size,
  sharedLease,
  times,
  under,
} from "./fixture.ts";

export interface Case {
  /** `Service/Method`, optionally followed by a space and a description. */
  readonly name: string;
  /**
   * Prepares the server and returns the request. Runs before each call and is not measured. `call` numbers
   * the calls that are sent at once.
   */
  readonly request?: (fixture: Fixture, call: number) => object | Promise<object>;
  /** Undoes the call. Not measured. */
  readonly cleanUp?: (fixture: Fixture, call: number) => Promise<unknown>;
  /** The response must have at least this many bytes, which proves that the case is as large as intended. */
  readonly bytesMin?: number | ((size: Size) => number);
  /** A call sends its request this many times, one after the other. */
  readonly repeats?: number;
  /** The stream has no end, so the client cancels it after `bytesMin`. */
  readonly isEndless?: boolean;
  /** The call must fail with this error. */
  readonly error?: RegExp;
  /** The call fails with this error on a member with the default flags and 128 MiB. */
  readonly errorIfSmall?: RegExp;
  /** Only one of several calls at once need succeed. The others may fail with this error. */
  readonly conflict?: RegExp;
  /** Set if the server cannot be prepared for several calls. They all send the request of the first. */
  readonly isPreparedOnce?: boolean;
}

const large = { request: () => under("large/"), bytesMin: (size: Size) => size.largeValues * fieldBytes };
const small = { request: () => under("small/"), bytesMin: (size: Size) => size.smallKeys * 100 };
const range = (request: object) => ({ request_range: request });
const put = { request_put: { key: bytes("txn") } };
const nested = (count: number, ops: (index: number) => object[]) =>
  times(count, (index) => ({ request_txn: { success: ops(index) } }));
/** Three levels of 42 operations, which need a raised `--max-txn-ops`. */
const cube = (op: (index: number) => object) =>
  nested(42, (i) => nested(42, (j) => times(42, (k) => op((i * 42 + j) * 42 + k))));
const tooLarge = /transaction response would exceed/;
const tooManyOps = /too many operations/;

/** These run first, so that they do not read all that other cases write and delete. HashKV reads that. */
const wholeStore: Case[] = [
  { name: "Maintenance/Hash" },
  { name: "Maintenance/Snapshot", bytesMin: large.bytesMin },
];

const kv: Case[] = [
  { name: "KV/Range of large values", ...large },
  { name: "KV/Range of small values", ...small },
  {
    name: "KV/Range sorted by value",
    ...large,
    request: () => ({ ...under("large/"), sort_target: 4, sort_order: 2 }),
    errorIfSmall: /the range needs more than/,
  },
  { name: "KV/RangeStream of large values", ...large },
  { name: "KV/RangeStream of small values", ...small },
  {
    name: "KV/Put",
    request: () => ({ key: bytes(largeKey(0)), value: bytes(long("")), prev_kv: true }),
    bytesMin: fieldBytes,
  },
  {
    name: "KV/DeleteRange",
    request: async (f, call) => {
      await f.putSmallKeys(`gone${call}/`, 20_000);
      return { ...under(`gone${call}/`), prev_kv: true };
    },
    bytesMin: 20_000 * 100,
  },
  {
    name: "KV/Txn that reads",
    ...large,
    request: () => ({ success: [range(under("large/"))] }),
    errorIfSmall: tooLarge,
  },
  {
    name: "KV/Txn that reads and writes",
    ...large,
    request: () => ({ success: [put, range(under("large/"))] }),
    errorIfSmall: tooLarge,
  },
  {
    name: "KV/Txn that reads too much",
    request: () => ({ success: times(128, () => range(under("small/"))) }),
    error: tooLarge,
  },
  {
    name: "KV/Txn that writes and reads too much",
    request: () => ({ success: [put, ...times(127, () => range(under("large/")))] }),
    error: tooLarge,
  },
  {
    name: "KV/Txn of 74,088 gets",
    request: () => ({ success: cube(() => range({ key: bytes("small/1") })) }),
    bytesMin: 74_088 * 100,
    errorIfSmall: tooManyOps,
  },
  {
    name: "KV/Txn of 74,088 puts",
    request: () => ({ success: cube((i) => ({ request_put: { key: bytes(`t${i}`) } })) }),
    bytesMin: 74_088,
    errorIfSmall: tooManyOps,
  },
  {
    name: "KV/Txn with too many operations",
    request: () => ({ success: times(700_000, () => ({})) }),
    error: tooManyOps,
  },
  {
    name: "Watch/Watch of large values",
    ...large,
    isEndless: true,
    request: () => ({ create_request: { ...under("large/"), start_revision: 1n } }),
  },
  {
    name: "Watch/Watch of small values",
    ...small,
    isEndless: true,
    request: () => ({ create_request: { ...under("small/"), start_revision: 1n } }),
  },
];

const spareLease = (call: number) => ({ ID: BigInt(1_000_000 + call), TTL: 86_400n });
const lease: Case[] = [
  {
    name: "Lease/LeaseGrant",
    request: (_, call) => spareLease(call),
    cleanUp: (f, call) => f.call("Lease/LeaseRevoke", spareLease(call)),
  },
  {
    name: "Lease/LeaseRevoke",
    async request(f, call) {
      const { ID } = await f.call<{ ID: bigint }>("Lease/LeaseGrant", { TTL: 86_400n });
      await f.putSmallKeys(`gone${call}/`, 20_000, ID);
      return { ID };
    },
  },
  { name: "Lease/LeaseKeepAlive", request: () => ({ ID: sharedLease }), isEndless: true },
  {
    name: "Lease/LeaseTimeToLive",
    request: () => ({ ID: sharedLease, keys: true }),
    bytesMin: (size) => size.smallKeys * 10,
  },
  { name: "Lease/LeaseLeases", bytesMin: (size) => size.leases * 5 },
];

type Members = { members: { ID: bigint; isLearner: boolean }[] };
let urlSets = 0;
/** A member's ID is derived from its URLs, and the ID of a removed member cannot be used again. */
function newUrls(): { peerURLs: string[] } {
  urlSets++;
  return { peerURLs: times(2_000, (i) => `http://127.0.1.${urlSets}:${i + 1}`) };
}
const findMember = async (f: Fixture, isLearner: boolean) =>
  (await f.call<Members>("Cluster/MemberList")).members.find((member) => member.isLearner === isLearner)!.ID;
const addLearner = async (f: Fixture) => {
  await f.call("Cluster/MemberAdd", { ...newUrls(), isLearner: true });
  return { ID: await findMember(f, true) };
};
const removeLearner = async (f: Fixture) => f.call("Cluster/MemberRemove", { ID: await findMember(f, true) });

const members: Case[] = [
  {
    name: "Cluster/MemberAdd",
    request: () => ({ ...newUrls(), isLearner: true }),
    cleanUp: removeLearner,
    bytesMin: 40_000,
    conflict: /Peer URLs already exists|member ID already exist|too many learner/,
  },
  { name: "Cluster/MemberRemove", request: addLearner, conflict: /member not found/ },
  {
    name: "Cluster/MemberUpdate",
    request: async (f) => ({ ...(await addLearner(f)), ...newUrls() }),
    cleanUp: removeLearner,
    conflict: /Peer URLs already exists/,
  },
  {
    name: "Cluster/MemberList",
    request: (f) => addLearner(f).then(() => ({})),
    cleanUp: removeLearner,
    bytesMin: 40_000,
  },
  {
    name: "Cluster/MemberPromote",
    request: addLearner,
    cleanUp: removeLearner,
    error: /in sync with leader/,
  },
];

const cluster: Case[] = [
  // A cluster can have only one learner.
  ...members.map((testCase) => ({ ...testCase, isPreparedOnce: true })),
  { name: "Maintenance/Alarm" },
  { name: "Maintenance/Status" },
  { name: "Maintenance/HashKV" },
  {
    name: "Maintenance/MoveLeader",
    request: async (f) => ({ targetID: await findMember(f, false) }),
    bytesMin: 0,
  },
  { name: "Maintenance/Downgrade", request: () => ({ version: long("3.") }), error: /version/ },
  { name: "Health/Check", request: () => ({ service: long("") }), error: /unknown service/ },
  { name: "Health/List" },
  // Both versions share the handler. The response repeats the request.
  {
    name: "ServerReflection/ServerReflectionInfo",
    request: () => ({ file_containing_symbol: long("") }),
    isEndless: true,
    bytesMin: fieldBytes,
  },
  { name: "Health/Watch", request: () => ({ service: long("") }), isEndless: true, bytesMin: 2 },
];

/** The longest name that a user or role can have. */
const nameBytes = 32_768;
const nameOf = (call: number) => long(`name${call}`, nameBytes);
const perm = { permType: 2, key: bytes(long("key", fieldBytes - nameBytes)) };
const password = long("", 72);

type Step = (f: Fixture, call: number) => Promise<unknown>;
/** A call about the user or role of the case's call. */
const step =
  (method: string, requestOf: (name: string) => object): Step =>
  (f, call) =>
    f.call(method, requestOf(nameOf(call)));
const addUser = step("Auth/UserAdd", (name) => ({ name, password }));
const addRole = step("Auth/RoleAdd", (name) => ({ name }));
const deleteUser = step("Auth/UserDelete", (name) => ({ name }));
const deleteRole = step("Auth/RoleDelete", (role) => ({ role }));
const grantRole = step("Auth/UserGrantRole", (name) => ({ user: name, role: name }));
const grantPermission = step("Auth/RoleGrantPermission", (name) => ({ name, perm }));
const deleteBoth: Step = (f, call) => deleteUser(f, call).then(() => deleteRole(f, call));
const after = (steps: Step[], requestOf: (name: string) => object) => async (f: Fixture, call: number) => {
  for (const each of steps) await each(f, call);
  return requestOf(nameOf(call));
};

const loggedOut = /invalid auth token|user name is empty/;

const auth: Case[] = [
  {
    name: "Auth/AuthEnable",
    request: after([(f) => f.call("Auth/AuthDisable")], () => ({})),
    isPreparedOnce: true,
    conflict: loggedOut,
    cleanUp: (f) => f.logIn(),
  },
  {
    name: "Auth/AuthDisable",
    cleanUp: (f) => f.call("Auth/AuthEnable").then(() => f.logIn()),
    isPreparedOnce: true,
    conflict: loggedOut,
  },
  { name: "Auth/AuthStatus" },
  {
    name: "Auth/Authenticate",
    request: after([addUser], (name) => ({ name, password })),
    cleanUp: deleteUser,
  },
  { name: "Auth/UserAdd", request: after([], (name) => ({ name, password })), cleanUp: deleteUser },
  {
    name: "Auth/UserGet",
    request: after([addUser, addRole, grantRole], (name) => ({ name })),
    cleanUp: deleteBoth,
    bytesMin: nameBytes,
  },
  { name: "Auth/UserList", bytesMin: accounts * 100 },
  { name: "Auth/UserDelete", request: after([addUser], (name) => ({ name })) },
  {
    name: "Auth/UserChangePassword",
    request: after([addUser], (name) => ({ name, password: long("b", 72) })),
    cleanUp: deleteUser,
  },
  {
    name: "Auth/UserGrantRole",
    request: after([addUser, addRole], (name) => ({ user: name, role: name })),
    cleanUp: deleteBoth,
  },
  {
    name: "Auth/UserRevokeRole",
    request: after([addUser, addRole, grantRole], (name) => ({ name, role: name })),
    cleanUp: deleteBoth,
  },
  { name: "Auth/RoleAdd", request: after([], (name) => ({ name })), cleanUp: deleteRole },
  {
    name: "Auth/RoleGet",
    request: after([addRole, grantPermission], (name) => ({ role: name })),
    cleanUp: deleteRole,
    bytesMin: perm.key.length,
  },
  { name: "Auth/RoleList", bytesMin: accounts * 100 },
  { name: "Auth/RoleDelete", request: after([addRole], (name) => ({ role: name })) },
  {
    name: "Auth/RoleGrantPermission",
    request: after([addRole], (name) => ({ name, perm })),
    cleanUp: deleteRole,
  },
  {
    name: "Auth/RoleRevokePermission",
    request: after([addRole, grantPermission], (name) => ({ role: name, key: perm.key })),
    cleanUp: deleteRole,
  },
];

/** Acquiring a lock proposes a transaction that contains its name several times. */
const lockOf = (call: number) => ({ name: bytes(long(`queue/${call}`, fieldBytes / 10)), lease: 2n });
const proclaimed = bytes(long("", fieldBytes - 1024));
const campaignOf = (call: number) => ({ name: bytes(`queue/election${call}`), lease: 2n, value: proclaimed });
const leader = async (f: Fixture, call: number) => ({
  leader: (await f.call<{ leader: object }>("Election/Campaign", campaignOf(call))).leader,
});
const cleanUp = (f: Fixture) => f.call("KV/DeleteRange", under("queue/"));
const observe = {
  request: (f: Fixture, call: number) => leader(f, call).then(() => ({ name: campaignOf(call).name })),
  cleanUp,
  bytesMin: proclaimed.length,
};

const concurrency: Case[] = [
  { name: "Lock/Lock", request: (_, call) => lockOf(call), cleanUp, bytesMin: lockOf(0).name.length },
  {
    name: "Lock/Unlock",
    request: async (f, call) => ({ key: (await f.call<{ key: Uint8Array }>("Lock/Lock", lockOf(call))).key }),
  },
  { name: "Election/Campaign", request: (_, call) => campaignOf(call), cleanUp },
  {
    name: "Election/Proclaim",
    request: async (f, call) => ({ ...(await leader(f, call)), value: proclaimed }),
    cleanUp,
  },
  { name: "Election/Leader", ...observe },
  { name: "Election/Observe", ...observe, isEndless: true },
  { name: "Election/Resign", request: leader },
];

/** Matches a long key at every offset, up to one byte in its middle. */
const nearMatch = bytes(`${long("", fieldBytes / 4)}!${long("", fieldBytes / 4)}`);
const revisions = (count: number) => ({ revisions: times(count, (i) => BigInt(i + 2)) });

const extensions: Case[] = [
  {
    name: "Explore/FindKeys among small keys",
    request: () => ({ ...under("small/"), part: bytes("99") }),
    bytesMin: 10_000,
  },
  {
    name: "Explore/ListLevel of small keys",
    request: () => ({ ...under("small/"), separator: bytes("7"), prefix_length: 6n, count: true }),
    bytesMin: 100_000,
  },
  {
    name: "Explore/ListSizes of small keys",
    request: () => ({ ...under("small/"), separator: bytes("/"), prefix_length: 6n }),
  },
  { name: "Explore/RevisionAt", request: () => ({ time_ms: BigInt(Date.now()) }) },
  { name: "Explore/TimesOf", request: () => revisions(1_000), bytesMin: 4_000 },
  {
    name: "Explore/TimesOf with too many revisions",
    request: () => revisions(400_000),
    error: /more than|a JSON request is larger than \d+ values/,
  },
  { name: "Explore/AuditLines", request: () => revisions(200), bytesMin: 100_000 },
  { name: "Admin/ClusterState" },
  {
    name: "Admin/CheckCluster",
    request: after([addUser], (name) => ({ name, password })),
    cleanUp: deleteUser,
  },
  { name: "Admin/RenewConnections", bytesMin: 0 },
  { name: "Admin/BackupState" },
  { name: "Admin/ListRecoveryPoints", bytesMin: 0 },
  { name: "Admin/DefragmentMember", error: /member not found/ },
  { name: "Admin/TransferLeadership", error: /bad leader transferee/ },
  { name: "Admin/WitnessStatus" },
  { name: "Admin/RemoveWitness", error: /no witness/ },
  { name: "Admin/TrustStatus", bytesMin: 0 },
  { name: "Admin/AddCertificate", error: /no cluster-secret-file/ },
  { name: "Admin/RevokeCertificate", error: /no cluster-secret-file/ },
  { name: "Admin/RetireSecrets", error: /no cluster-secret-file/ },
];

/** These run after the watches, which need the history. */
const compaction: Case[] = [
  {
    name: "KV/Compact",
    request: async (f) => ({ revision: await f.put("txn", ""), physical: true }),
    conflict: /has been compacted/,
  },
  { name: "Maintenance/Defragment", bytesMin: 0 },
];

const amongLongKeys = (fields: object) => async (f: Fixture) => {
  await f.ensureLongKeys();
  return { ...under("long/"), ...fields };
};

const longKeys: Case[] = [
  { name: "KV/Range of long keys", request: amongLongKeys({}), bytesMin: 8 * fieldBytes },
  { name: "Explore/FindKeys among long keys", request: amongLongKeys({ part: nearMatch }) },
  {
    name: "Explore/FindKeys that finds long keys",
    request: amongLongKeys({ part: bytes("A") }),
    bytesMin: fieldBytes,
  },
  {
    name: "Explore/ListLevel of long keys",
    request: amongLongKeys({ separator: nearMatch }),
    bytesMin: fieldBytes,
  },
];

export const cases: readonly Case[] = [
  ...wholeStore,
  ...kv,
  ...lease,
  ...cluster,
  ...auth,
  ...concurrency,
  ...extensions,
  ...compaction,
  ...longKeys,
];
