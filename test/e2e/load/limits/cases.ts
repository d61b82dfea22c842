/** For each method, the requests that cost the server most. run.ts fails if a method has no case. */
import {
  accounts,
  bytes,
  type Fixture,
  fieldBytes,
  largeValues,
  leases,
  long,
  sharedLease,
  smallKeys,
  times,
  under,
} from "./fixture.ts";

export interface Case {
  /** `Service/Method`, optionally followed by a space and a description. */
  readonly name: string;
  /** Prepares the server and returns the request. Runs before each call and is not measured. */
  readonly request?: (fixture: Fixture) => object | Promise<object>;
  /** Undoes the call. Not measured. */
  readonly cleanUp?: (fixture: Fixture) => Promise<unknown>;
  /** The response must have at least this many bytes, which proves that the case is as large as intended. */
  readonly bytesMin?: number;
  /** The stream has no end, so the client cancels it after `bytesMin`. */
  readonly isEndless?: boolean;
  /** The call must fail with this error. */
  readonly error?: RegExp;
}

const large = { request: () => under("large/"), bytesMin: largeValues * fieldBytes };
const small = { request: () => under("small/"), bytesMin: smallKeys * 100 };
const range = (request: object) => ({ request_range: request });
const put = { request_put: { key: bytes("txn") } };
const nested = (count: number, ops: (index: number) => object[]) =>
  times(count, (index) => ({ request_txn: { success: ops(index) } }));
/** Three levels of 42 operations, which need a raised `--max-txn-ops`. */
const cube = (op: (index: number) => object) =>
  nested(42, (i) => nested(42, (j) => times(42, (k) => op((i * 42 + j) * 42 + k))));
const tooLarge = /transaction response would exceed/;

/** run.ts also uses this request to measure the speed of the host. */
export const largestTxn: Case = {
  name: "KV/Txn of 74,088 puts",
  request: () => ({ success: cube((i) => ({ request_put: { key: bytes(`t${i}`) } })) }),
  bytesMin: 74_088,
};

const kv: Case[] = [
  { name: "KV/Range of large values", ...large },
  { name: "KV/Range of small values", ...small },
  {
    name: "KV/Range sorted by value",
    ...large,
    request: () => ({ ...under("large/"), sort_target: 4, sort_order: 2 }),
  },
  { name: "KV/RangeStream of large values", ...large },
  { name: "KV/RangeStream of small values", ...small },
  {
    name: "KV/Put",
    request: () => ({ key: bytes("large/0"), value: bytes(long("")), prev_kv: true }),
    bytesMin: fieldBytes,
  },
  {
    name: "KV/DeleteRange",
    request: async (f) => f.putSmallKeys("gone/", 20_000).then(() => ({ ...under("gone/"), prev_kv: true })),
    bytesMin: 20_000 * 100,
  },
  { name: "KV/Txn that reads", ...large, request: () => ({ success: [range(under("large/"))] }) },
  {
    name: "KV/Txn that reads and writes",
    ...large,
    request: () => ({ success: [put, range(under("large/"))] }),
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
  },
  largestTxn,
  {
    name: "KV/Txn with too many operations",
    request: () => ({ success: times(700_000, () => ({})) }),
    // JSON reaches its limit on the number of values first.
    error: /too many operations|a JSON request is larger than \d+ values/,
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

const spareLease = { ID: 1_000_000n, TTL: 86_400n };
const lease: Case[] = [
  {
    name: "Lease/LeaseGrant",
    request: () => spareLease,
    cleanUp: (f) => f.call("Lease/LeaseRevoke", spareLease),
  },
  {
    name: "Lease/LeaseRevoke",
    async request(f) {
      const { ID } = await f.call<{ ID: bigint }>("Lease/LeaseGrant", { TTL: spareLease.TTL });
      await f.putSmallKeys("gone/", 20_000, ID);
      return { ID };
    },
  },
  { name: "Lease/LeaseKeepAlive", request: () => ({ ID: sharedLease }), isEndless: true },
  {
    name: "Lease/LeaseTimeToLive",
    request: () => ({ ID: sharedLease, keys: true }),
    bytesMin: smallKeys * 10,
  },
  { name: "Lease/LeaseLeases", bytesMin: leases * 5 },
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

const cluster: Case[] = [
  {
    name: "Cluster/MemberAdd",
    request: () => ({ ...newUrls(), isLearner: true }),
    cleanUp: removeLearner,
    bytesMin: 40_000,
  },
  { name: "Cluster/MemberRemove", request: addLearner },
  {
    name: "Cluster/MemberUpdate",
    request: async (f) => ({ ...(await addLearner(f)), ...newUrls() }),
    cleanUp: removeLearner,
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
  { name: "Maintenance/Alarm" },
  { name: "Maintenance/Status" },
  { name: "Maintenance/Hash" },
  { name: "Maintenance/HashKV" },
  { name: "Maintenance/Snapshot", bytesMin: large.bytesMin },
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
const name = long("name", 32_768);
const perm = { permType: 2, key: bytes(long("key", fieldBytes - name.length)) };
const addUser = (f: Fixture) => f.call("Auth/UserAdd", { name, password: long("", 72) });
const addRole = (f: Fixture) => f.call("Auth/RoleAdd", { name });
const deleteUser = (f: Fixture) => f.call("Auth/UserDelete", { name });
const deleteRole = (f: Fixture) => f.call("Auth/RoleDelete", { role: name });
const grantRole = (f: Fixture) => f.call("Auth/UserGrantRole", { user: name, role: name });
const grantPermission = (f: Fixture) => f.call("Auth/RoleGrantPermission", { name, perm });
const deleteBoth = (f: Fixture) => deleteUser(f).then(() => deleteRole(f));
const after = (steps: ((f: Fixture) => Promise<unknown>)[], request: object) => async (f: Fixture) => {
  for (const step of steps) await step(f);
  return request;
};

const auth: Case[] = [
  {
    name: "Auth/AuthEnable",
    request: after([(f) => f.call("Auth/AuthDisable")], {}),
    cleanUp: (f) => f.logIn(),
  },
  { name: "Auth/AuthDisable", cleanUp: (f) => f.call("Auth/AuthEnable").then(() => f.logIn()) },
  { name: "Auth/AuthStatus" },
  {
    name: "Auth/Authenticate",
    request: after([addUser], { name, password: long("", 72) }),
    cleanUp: deleteUser,
  },
  { name: "Auth/UserAdd", request: () => ({ name, password: long("", 72) }), cleanUp: deleteUser },
  {
    name: "Auth/UserGet",
    request: after([addUser, addRole, grantRole], { name }),
    cleanUp: deleteBoth,
    bytesMin: name.length,
  },
  { name: "Auth/UserList", bytesMin: accounts * 100 },
  { name: "Auth/UserDelete", request: after([addUser], { name }) },
  {
    name: "Auth/UserChangePassword",
    request: after([addUser], { name, password: long("b", 72) }),
    cleanUp: deleteUser,
  },
  {
    name: "Auth/UserGrantRole",
    request: after([addUser, addRole], { user: name, role: name }),
    cleanUp: deleteBoth,
  },
  {
    name: "Auth/UserRevokeRole",
    request: after([addUser, addRole, grantRole], { name, role: name }),
    cleanUp: deleteBoth,
  },
  { name: "Auth/RoleAdd", request: () => ({ name }), cleanUp: deleteRole },
  {
    name: "Auth/RoleGet",
    request: after([addRole, grantPermission], { role: name }),
    cleanUp: deleteRole,
    bytesMin: perm.key.length,
  },
  { name: "Auth/RoleList", bytesMin: accounts * 100 },
  { name: "Auth/RoleDelete", request: after([addRole], { role: name }) },
  { name: "Auth/RoleGrantPermission", request: after([addRole], { name, perm }), cleanUp: deleteRole },
  {
    name: "Auth/RoleRevokePermission",
    request: after([addRole, grantPermission], { role: name, key: perm.key }),
    cleanUp: deleteRole,
  },
];

/** Acquiring a lock proposes a transaction that contains its name several times. */
const lock = { name: bytes(long("queue/", fieldBytes / 10)), lease: 2n };
const campaign = { name: bytes("queue/election"), lease: 2n, value: bytes(long("", fieldBytes - 1024)) };
const elect = (f: Fixture) => f.call<{ leader: object }>("Election/Campaign", campaign);
const leader = async (f: Fixture) => ({ leader: (await elect(f)).leader });
const cleanUp = (f: Fixture) => f.call("KV/DeleteRange", under("queue/"));
const observe = {
  request: after([elect], { name: campaign.name }),
  cleanUp,
  bytesMin: campaign.value.length,
};

const concurrency: Case[] = [
  { name: "Lock/Lock", request: () => lock, cleanUp, bytesMin: lock.name.length },
  {
    name: "Lock/Unlock",
    request: async (f) => ({ key: (await f.call<{ key: Uint8Array }>("Lock/Lock", lock)).key }),
  },
  { name: "Election/Campaign", request: () => campaign, cleanUp },
  {
    name: "Election/Proclaim",
    request: async (f) => ({ ...(await leader(f)), value: campaign.value }),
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
    request: after([addUser], { name, password: long("", 72) }),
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
  { name: "KV/Compact", request: async (f) => ({ revision: await f.put("txn", ""), physical: true }) },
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
  ...kv,
  ...lease,
  ...cluster,
  ...auth,
  ...concurrency,
  ...extensions,
  ...compaction,
  ...longKeys,
];
