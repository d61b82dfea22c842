/**
 * Writes the seed and the users of a local cluster. The requests are proposed as root without a token,
 * because a persistent cluster may already have authentication enabled with other passwords.
 */

import type { Permission_Type } from "../../codec/gen/authpb/auth_pb.ts";
import { encode } from "../../codec/messages.ts";
import { ConfigError } from "../../config/config.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { displayKey } from "../../lib/binary-text.ts";
import { type AccountStore, planAccounts } from "../../provision/cluster/plan-accounts.ts";
import type { Accounts } from "../../provision/file/content.ts";
import type { FileKey } from "../../provision/file/key-list.ts";
import { describeLocation, FileError } from "../../provision/file/node.ts";
import { accessTypes, byRange } from "../../provision/file/permissions.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import { authEnable } from "../../state/requests/auth/enable.ts";
import { authRoleAdd } from "../../state/requests/auth/role-add.ts";
import { authRoleGrantPermission } from "../../state/requests/auth/role-grant-permission.ts";
import { authRoleRevokePermission } from "../../state/requests/auth/role-revoke-permission.ts";
import { authUserAdd } from "../../state/requests/auth/user-add.ts";
import { authUserChangePassword } from "../../state/requests/auth/user-change-password.ts";
import { authUserGrantRole } from "../../state/requests/auth/user-grant-role.ts";
import { authUserRevokeRole } from "../../state/requests/auth/user-revoke-role.ts";
import { put } from "../../state/requests/kv/put.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { ClusterUser } from "./options.ts";
import { withUsers } from "./seed.ts";

/** Limits on the puts that are in flight together. */
const batchKeysMax = 500;
const batchBytesMax = 1024 * 1024;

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
 * @throws ConfigError that names the file and the key that the server rejected.
 */
export async function writeSeed(server: EtcdServer, keys: readonly FileKey[]): Promise<void> {
  const leased = keys.filter(({ lease }) => lease !== undefined);
  for (const [{ name }, { length }] of Map.groupBy(leased, ({ source }) => source)) {
    // By default, the commands log only errors, and the library logs nothing.
    process.emitWarning(
      `etclite: ${name}: a seed has no leases, so its leased keys (${length}) will not expire`,
    );
  }

  let batch: Promise<void>[] = [];
  let batchBytes = 0;
  for (const [index, entry] of keys.entries()) {
    const { key, value } = entry;
    const bytes = encode("PutRequest", { key: fromBinaryKey(key), value: fromBinaryKey(value) });
    const written = propose(server, { kind: put, request: put.decode(bytes), bytes }).catch(
      (error: Error) => {
        throw new ConfigError(
          `${describeLocation(entry)}: cannot write entry ${index + 1} (${displayKey(key)}): ${error.message}`,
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
 * Validates the roles and users of the seed together with `users`, which include root unless they are empty.
 * Returns a function that writes them, and enables authentication if there are users.
 * @throws ConfigError
 */
export async function prepareAccounts(
  server: EtcdServer,
  seed: Accounts | undefined,
  users: readonly ClusterUser[],
): Promise<() => Promise<void>> {
  const { auth } = server;
  try {
    const accounts = withUsers(seed, users, (name) => auth.state.user(name)?.roles ?? []);
    const changes = await planAccounts(accountsOf(server), accounts, "");
    return async () => {
      for (const change of changes) await change.apply();
      if (users.length > 0 && !auth.enabled) await propose(server, proposalOf(authEnable, {}));
    };
  } catch (error) {
    throw error instanceof FileError ? new ConfigError(error.message) : error;
  }
}

function accountsOf(server: EtcdServer): AccountStore {
  const { auth } = server;
  const hashOf = async (password: string): Promise<string> => btoa(await auth.hasher.hash(password));
  return {
    async permissionsOf(role) {
      const permissions = auth.state.role(role)?.permissions.map(({ type, key, rangeEnd }) => ({
        access: accessTypes[type]!,
        key: toBinaryKey(key),
        end: toBinaryKey(rangeEnd),
      }));
      return permissions && byRange(permissions);
    },

    rolesOf: async (name) => auth.state.user(name)?.roles,
    checkPassword: async (name) => (auth.state.user(name)?.options?.noPassword ? "none" : "differs"),
    addRole: (name) => propose(server, proposalOf(authRoleAdd, { name })),

    grantPermission(name, { access, key, end }) {
      const range = { key: fromBinaryKey(key), rangeEnd: fromBinaryKey(end) };
      const perm = { permType: accessTypes.indexOf(access) as Permission_Type, ...range };
      return propose(server, proposalOf(authRoleGrantPermission, { name, perm }));
    },

    revokePermission(role, { key, end }) {
      const range = { key: fromBinaryKey(key), rangeEnd: fromBinaryKey(end) };
      return propose(server, proposalOf(authRoleRevokePermission, { role, ...range }));
    },

    async addUser(name, password) {
      const hashedPassword = password === false ? "" : await hashOf(password);
      const options = { noPassword: password === false };
      await propose(server, proposalOf(authUserAdd, { name, hashedPassword, options }));
    },

    async setPassword(name, password) {
      const hashedPassword = await hashOf(password);
      await propose(server, proposalOf(authUserChangePassword, { name, hashedPassword }));
    },

    grantRole: (user, role) => propose(server, proposalOf(authUserGrantRole, { user, role })),
    revokeRole: (name, role) => propose(server, proposalOf(authUserRevokeRole, { name, role })),
  };
}
