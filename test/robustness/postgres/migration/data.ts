/**
 * Writes data of every kind to a server, and reads back all that a client can observe of it. etcd and etclite
 * are treated alike.
 */
import { postJson } from "../../../framework/http.ts";
import type { ServerProcess } from "../../../framework/server-process.ts";

interface Response {
  readonly header: { readonly revision: string; readonly raft_term: string; readonly member_id: string };
  readonly [field: string]: unknown;
}

export type Call = (method: string, request?: object) => Promise<Response>;

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const allKeys = { key: base64("\0"), range_end: base64("\0") };

/** Returns a function that calls the JSON gateway as root. `fill` must have enabled auth. */
export async function asRoot({ clientPort }: ServerProcess): Promise<Call> {
  const login = { name: "root", password: "secret of root" };
  const { token } = await postJson(clientPort, "/v3/auth/authenticate", login);
  return (method, request = {}) =>
    postJson(clientPort, `/v3/${method}`, request, [`Authorization: ${token}`]);
}

/** Gives an empty server users, a compaction and some history. */
export async function fill(server: ServerProcess): Promise<void> {
  const call: Call = (method, request = {}) => postJson(server.clientPort, `/v3/${method}`, request);
  await call("auth/user/add", { name: "root", password: "secret of root" });
  await call("auth/role/add", { name: "root" });
  await call("auth/user/grant", { user: "root", role: "root" });
  // Together, the values span two parts of a stored snapshot.
  for (const key of ["large/1", "large/2"])
    await call("kv/put", { key: base64(key), value: base64(key.repeat(100_000)) });
  const { header } = await call("kv/put", { key: base64("shared"), value: base64("compacted") });
  await call("kv/compaction", { revision: header.revision, physical: true });
  await call("auth/enable");
  await write(server, "first");
}

/**
 * Adds a user with a role, a lease, and keys that are created, overwritten and deleted. The first and the
 * last request create revisions, so a revision identifies the state between two calls.
 */
export async function write(server: ServerProcess, name: string): Promise<void> {
  const call = await asRoot(server);
  const put = (key: string, lease?: unknown) => ({ key: base64(key), value: base64(name), lease });
  await call("kv/put", put(name));
  await call("auth/user/add", { name, password: `secret of ${name}` });
  await call("auth/role/add", { name });
  await call("auth/role/grant", { name, perm: { permType: "READWRITE", key: base64(name) } });
  await call("auth/user/grant", { user: name, role: name });
  const { ID } = await call("lease/grant", { TTL: 3600 });
  await call("kv/put", put(`${name}/leased`, ID));
  await call("kv/txn", {
    success: [put("shared"), put(`${name}/deleted`)].map((request_put) => ({ request_put })),
  });
  await call("kv/deleterange", { key: base64(`${name}/deleted`) });
}

export interface State {
  readonly revision: number;
  readonly compactRevision: number;
  /** HashKV. */
  readonly hash: unknown;
  readonly keys: unknown;
  /** The keys and values at each revision that is not compacted. */
  readonly history: readonly unknown[];
  readonly leases: readonly unknown[];
  readonly users: readonly unknown[];
}

export async function stateOf(server: ServerProcess): Promise<State> {
  const call = await asRoot(server);
  const { header, kvs: keys } = await call("kv/range", allKeys);
  const revision = Number(header.revision);
  const { hash, compact_revision } = await call("maintenance/hashkv");
  const compactRevision = Number(compact_revision);
  const history = [];
  // A forced start leaves a gap of 10^9 revisions.
  for (let at = Math.max(compactRevision, revision - (revision % 1e9)); at <= revision; at++)
    history.push((await call("kv/range", { ...allKeys, revision: at }))["kvs"]);
  const leases = [];
  for (const ID of ((await call("lease/leases"))["leases"] as { ID: string }[]).map(({ ID }) => ID).sort()) {
    const { grantedTTL, keys: attached } = await call("lease/timetolive", { ID, keys: true });
    leases.push({ ID, grantedTTL, attached });
  }
  const users = [];
  for (const name of (await call("auth/user/list"))["users"] as string[]) {
    await call("auth/authenticate", { name, password: `secret of ${name}` });
    const { roles } = await call("auth/user/get", { name });
    users.push({ name, roles, permissions: (await call("auth/role/get", { role: name }))["perm"] });
  }
  return { revision, compactRevision, hash, keys, history, leases, users };
}

/** The part of a state that a revision bump keeps. */
export const withoutHistory = ({ keys, leases, users }: State) => ({ keys, leases, users });

export async function memberNames(server: ServerProcess): Promise<string[]> {
  const { members } = await (await asRoot(server))("cluster/member/list", { linearizable: true });
  return (members as { name: string }[]).map(({ name }) => name).sort();
}
