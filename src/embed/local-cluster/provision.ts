/**
 * Writes the seed and the users of a local cluster. The requests are proposed as root without a token,
 * because a persistent cluster may already have authentication enabled with other passwords.
 */

import { Permission_Type } from "../../codec/gen/services.ts";
import { encode } from "../../codec/messages.ts";
import { ConfigError } from "../../config/config.ts";
import { displayKey } from "../../console/bytes.ts";
import type { KeyAndValue } from "../../console/key-file.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import { prefixEnd } from "../../lib/bytes.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import { rootName } from "../../state/auth/caller.ts";
import { authEnable } from "../../state/requests/auth/enable.ts";
import { authRoleAdd } from "../../state/requests/auth/role-add.ts";
import { authRoleDelete } from "../../state/requests/auth/role-delete.ts";
import { authRoleGrantPermission } from "../../state/requests/auth/role-grant-permission.ts";
import { authUserAdd } from "../../state/requests/auth/user-add.ts";
import { authUserChangePassword } from "../../state/requests/auth/user-change-password.ts";
import { authUserGrantRole } from "../../state/requests/auth/user-grant-role.ts";
import { put } from "../../state/requests/kv/put.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { ClusterUser, Grant } from "./options.ts";

/** Limits on the puts that are in flight together. */
const batchKeysMax = 500;
const batchBytesMax = 1024 * 1024;

const permissionTypes = {
  read: Permission_Type.READ,
  write: Permission_Type.WRITE,
  readwrite: Permission_Type.READWRITE,
} as const;
const allKeys: readonly Grant[] = [{ access: "readwrite", prefix: "" }];

function propose<Request, Result>(
  server: EtcdServer,
  request: ProposedRequest<Request, Result>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    server.propose({ ...request, caller: server.auth.asRoot }, (error) =>
      error ? reject(error) : resolve(),
    );
  });
}

/** Resolves when `server` has applied every committed entry. */
export const catchUp = (server: EtcdServer): Promise<void> =>
  new Promise((resolve, reject) => server.linearizable(resolve, reject));

/**
 * Writes the keys in order, one revision each.
 * @throws ConfigError that names `source` and the entry that the server rejected.
 */
export async function writeSeed(
  server: EtcdServer,
  keys: readonly KeyAndValue[],
  source: string,
): Promise<void> {
  const leased = keys.filter(({ lease }) => lease !== undefined).length;
  if (leased > 0) {
    // By default, the commands log only errors, and the library logs nothing.
    process.emitWarning(
      `etclite: ${source}: a seed has no leases, so its leased keys (${leased}) will not expire`,
    );
  }

  let batch: Promise<void>[] = [];
  let batchBytes = 0;
  for (const [at, { key, value }] of keys.entries()) {
    const bytes = encode("PutRequest", { key: fromBinaryKey(key), value: fromBinaryKey(value) });
    const written = propose(server, { kind: put, request: put.decode(bytes), bytes }).catch(
      (error: Error) => {
        throw new ConfigError(
          `${source}: cannot write entry ${at + 1} (${displayKey(key)}): ${error.message}`,
        );
      },
    );
    batchBytes += bytes.length;
    if (batch.push(written) < batchKeysMax && batchBytes < batchBytesMax) continue;
    await Promise.all(batch);
    [batch, batchBytes] = [[], 0];
  }
  await Promise.all(batch);
}

/**
 * Creates the users, which must include root, each with a role of the same name, and enables authentication.
 * An existing user gets the given password and grants.
 */
export async function writeUsers(server: EtcdServer, users: readonly ClusterUser[]): Promise<void> {
  const { auth } = server;
  for (const { name, password, grants = allKeys } of users) {
    const hashedPassword = btoa(await auth.hasher.hash(password));
    if (auth.state.user(name))
      await propose(server, proposalOf(authUserChangePassword, { name, hashedPassword }));
    else
      await propose(
        server,
        proposalOf(authUserAdd, { name, hashedPassword, options: { noPassword: false } }),
      );
    if (name !== rootName) await writeRole(server, name, grants);
    await propose(server, proposalOf(authUserGrantRole, { user: name, role: name }));
  }
  if (!auth.enabled) await propose(server, proposalOf(authEnable, {}));
}

async function writeRole(server: EtcdServer, name: string, grants: readonly Grant[]): Promise<void> {
  if (server.auth.state.role(name)) await propose(server, proposalOf(authRoleDelete, { role: name }));
  await propose(server, proposalOf(authRoleAdd, { name }));
  for (const [prefix, group] of Map.groupBy(grants, (grant) => grant.prefix)) {
    // A second permission for a range would replace the first.
    const access = group.every((grant) => grant.access === group[0]!.access) ? group[0]!.access : "readwrite";
    const start = Buffer.from(prefix);
    const key = prefix === "" ? Uint8Array.of(0) : start;
    const perm = { permType: permissionTypes[access], key, rangeEnd: prefixEnd(start) };
    await propose(server, proposalOf(authRoleGrantPermission, { name, perm }));
  }
}
