/** Captures a member's state through the API, to compare what one version wrote with what another reads. */
import { createHash } from "node:crypto";
import { type DescMethodUnary, type JsonObject, type MessageInitShape, toJson } from "@bufbuild/protobuf";
import { Auth, Cluster, KV, Lease, Maintenance } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { TestClient } from "../framework/test-client.ts";

const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), serializable: true };

export const currentKeys = (client: TestClient): Promise<JsonObject> =>
  responseJson(client, KV.method.range, allKeys);

/**
 * Returns the state that is readable without a leader: keys and hashes at the latest and oldest retained
 * revisions, and the members.
 */
export async function storedState(client: TestClient): Promise<JsonObject> {
  const { compactRevision, header } = await client.call(Maintenance.method.hashKV, {});
  const oldest = compactRevision + 1n;
  return {
    revision: Number(header!.revision),
    keys: await currentKeys(client),
    oldestKeys: await responseJson(client, KV.method.range, { ...allKeys, revision: oldest }),
    compacted: await errorMessageOf(
      client.call(KV.method.range, { ...allKeys, revision: compactRevision - 1n }),
    ),
    hash: await responseJson(client, Maintenance.method.hashKV, {}),
    oldestHash: await responseJson(client, Maintenance.method.hashKV, { revision: oldest }),
    members: await responseJson(client, Cluster.method.memberList, {}),
  };
}

/** Returns leases, users, roles and alarms. */
export async function agreedState(client: TestClient): Promise<JsonObject> {
  const { leases } = await client.call(Lease.method.leaseLeases, {});
  const { users } = await client.call(Auth.method.userList, {});
  const { roles } = await client.call(Auth.method.roleList, {});
  return {
    leases: await each(leases, async ({ ID }) => {
      const { TTL: _, ...lease } = await responseJson(client, Lease.method.leaseTimeToLive, {
        ID,
        keys: true,
      });
      return [`${ID}`, lease];
    }),
    authentication: await responseJson(client, Auth.method.authStatus, {}),
    users: await each(users, async (name) => [
      name,
      await responseJson(client, Auth.method.userGet, { name }),
    ]),
    roles: await each(roles, async (role) => [
      role,
      await responseJson(client, Auth.method.roleGet, { role }),
    ]),
    alarms: await responseJson(client, Maintenance.method.alarm, {}),
  };
}

async function each<T>(
  items: readonly T[],
  fetchEntry: (item: T) => Promise<[string, JsonObject]>,
): Promise<JsonObject> {
  return Object.fromEntries(await Promise.all(items.map(fetchEntry)));
}

/**
 * Returns the response as JSON without its header, which identifies the member and has a term that changes on
 * every restart. Large values are replaced by their digests.
 */
async function responseJson<Method extends DescMethodUnary>(
  client: TestClient,
  method: Method,
  request: MessageInitShape<Method["input"]>,
): Promise<JsonObject> {
  const { header: _, ...rest } = toJson(method.output, await client.call(method, request)) as JsonObject;
  return JSON.parse(JSON.stringify(rest, (_, value) => shortened(value)));
}

function shortened(value: unknown): unknown {
  const isLong = typeof value === "string" && value.length > 100;
  return isLong ? `sha256:${createHash("sha256").update(value).digest("hex")}` : value;
}

const errorMessageOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "answered",
    (error: Error) => error.message,
  );
