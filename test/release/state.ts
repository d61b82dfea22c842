/** Captures a member's state through the API, to compare what one version wrote with what another reads. */
import { type DescMethodUnary, type JsonObject, type MessageInitShape, toJson } from "@bufbuild/protobuf";
import { Auth, Cluster, KV, Lease, Maintenance } from "../../src/gen/etcdserverpb/rpc_pb.ts";
import type { Caller } from "./caller.ts";

const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), serializable: true };

/**
 * Returns the state that is readable without a leader: keys and hashes at the latest and oldest retained
 * revisions, and the members.
 */
export async function storedState(caller: Caller): Promise<JsonObject> {
  const { compactRevision, header } = await caller.call(Maintenance.method.hashKV, {});
  const oldest = compactRevision + 1n;
  return {
    revision: Number(header!.revision),
    keys: await answer(caller, KV.method.range, allKeys),
    oldestKeys: await answer(caller, KV.method.range, { ...allKeys, revision: oldest }),
    compacted: await refusal(caller.call(KV.method.range, { ...allKeys, revision: compactRevision - 1n })),
    hash: await answer(caller, Maintenance.method.hashKV, {}),
    oldestHash: await answer(caller, Maintenance.method.hashKV, { revision: oldest }),
    members: await answer(caller, Cluster.method.memberList, {}),
  };
}

/** Returns leases, users, roles and alarms. */
export async function agreedState(caller: Caller): Promise<JsonObject> {
  const { leases } = await caller.call(Lease.method.leaseLeases, {});
  const { users } = await caller.call(Auth.method.userList, {});
  const { roles } = await caller.call(Auth.method.roleList, {});
  return {
    leases: await each(leases, async ({ ID }) => {
      const { TTL: _, ...lease } = await answer(caller, Lease.method.leaseTimeToLive, { ID, keys: true });
      return [`${ID}`, lease];
    }),
    authentication: await answer(caller, Auth.method.authStatus, {}),
    users: await each(users, async (name) => [name, await answer(caller, Auth.method.userGet, { name })]),
    roles: await each(roles, async (role) => [role, await answer(caller, Auth.method.roleGet, { role })]),
    alarms: await answer(caller, Maintenance.method.alarm, {}),
  };
}

async function each<T>(
  items: readonly T[],
  ask: (item: T) => Promise<[string, JsonObject]>,
): Promise<JsonObject> {
  return Object.fromEntries(await Promise.all(items.map(ask)));
}

/**
 * Returns the response as JSON without its header, which identifies the member and has a term that changes on
 * every restart.
 */
async function answer<Method extends DescMethodUnary>(
  caller: Caller,
  method: Method,
  request: MessageInitShape<Method["input"]>,
): Promise<JsonObject> {
  const { header: _, ...rest } = toJson(method.output, await caller.call(method, request)) as JsonObject;
  return rest;
}

const refusal = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "answered",
    (error: Error) => error.message,
  );
