/** The roles and users of a cluster, through etcd's API. */
import * as auth from "../../client/methods/auth.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { ErrorReason } from "../../codec/errors/reasons.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { rootName } from "../../state/auth/caller.ts";
import type { Accounts } from "../file/content.ts";
import { accessTypes, byRange } from "../file/permissions.ts";
import type { ClusterConnection } from "./connection.ts";
import type { AccountStore } from "./plan-accounts.ts";

export function remoteAccounts(connection: ClusterConnection): AccountStore {
  return {
    async permissionsOf(role) {
      const found = await connection.call(auth.roleGet, { role }).catch(undefinedIf("roleNotFound"));
      const permissions = found?.perm.map(({ permType, key, range_end }) => ({
        access: accessTypes[permType]!,
        key: toBinaryKey(key),
        end: toBinaryKey(range_end),
      }));
      return permissions && byRange(permissions);
    },

    async rolesOf(name) {
      return (await connection.call(auth.userGet, { name }).catch(undefinedIf("userNotFound")))?.roles;
    },

    async checkPassword(name, password) {
      try {
        await connection.call(auth.authenticate, { name, password });
        return "works";
      } catch (error) {
        if (hasReason(error, "noPasswordUser")) return "none";
        if (hasReason(error, "authFailed")) return "differs";
        if (hasReason(error, "authNotEnabled")) return "unknown";
        throw error;
      }
    },

    addRole: (name) => connection.call(auth.roleAdd, { name }),

    grantPermission(name, { access, key, end }) {
      const range = { key: fromBinaryKey(key), range_end: fromBinaryKey(end) };
      const perm = { permType: accessTypes.indexOf(access), ...range };
      return connection.call(auth.roleGrantPermission, { name, perm });
    },

    revokePermission(role, { key, end }) {
      const range = { key: fromBinaryKey(key), range_end: fromBinaryKey(end) };
      return connection.call(auth.roleRevokePermission, { role, ...range });
    },

    addUser(name, password) {
      const options = { no_password: password === false };
      return connection.call(auth.userAdd, { name, password: password || "", options });
    },

    setPassword: (name, password) => connection.call(auth.userChangePassword, { name, password }),
    grantRole: (user, role) => connection.call(auth.userGrantRole, { user, role }),
    revokeRole: (name, role) => connection.call(auth.userRevokeRole, { name, role }),
    deleteUser: (name) => connection.call(auth.userDelete, { name }),
    deleteRole: (role) => connection.call(auth.roleDelete, { role }),
  };
}

export interface AccountNames {
  readonly roles: readonly string[];
  readonly users: readonly string[];
}

/** Returns the sorted names that the cluster has and `accounts` lack, except root. It needs the role root. */
export async function onlyInCluster(
  connection: ClusterConnection,
  accounts: Accounts,
): Promise<AccountNames> {
  const others = (section: keyof AccountNames, names: readonly string[]): string[] => {
    const isInFiles = (name: string): boolean =>
      accounts[section].has(name) || !!accounts.absent?.[section].has(name);
    return names.filter((name) => name !== rootName && !isInFiles(name)).sort();
  };

  const { roles } = await connection.call(auth.roleList, {});
  const { users } = await connection.call(auth.userList, {});
  return { roles: others("roles", roles), users: others("users", users) };
}

const undefinedIf =
  (reason: ErrorReason) =>
  (error: unknown): undefined => {
    if (!hasReason(error, reason)) throw error;
  };
