/** The roles and users of a server in this process, which a seed changes without a token. */
import type { Permission_Type } from "../../codec/gen/authpb/auth_pb.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { AccountStore } from "../../provision/cluster/plan-accounts.ts";
import { accessTypes, byRange } from "../../provision/file/permissions.ts";
import type { PasswordHasher } from "../../server/auth/token-provider.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";
import { authRoleAdd } from "../../state/requests/auth/role-add.ts";
import { authRoleDelete } from "../../state/requests/auth/role-delete.ts";
import { authRoleGrantPermission } from "../../state/requests/auth/role-grant-permission.ts";
import { authRoleRevokePermission } from "../../state/requests/auth/role-revoke-permission.ts";
import { authUserAdd } from "../../state/requests/auth/user-add.ts";
import { authUserChangePassword } from "../../state/requests/auth/user-change-password.ts";
import { authUserDelete } from "../../state/requests/auth/user-delete.ts";
import { authUserGrantRole } from "../../state/requests/auth/user-grant-role.ts";
import { authUserRevokeRole } from "../../state/requests/auth/user-revoke-role.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";

export interface LocalAuth {
  readonly state: AuthState;
  readonly hasher: Pick<PasswordHasher, "hash">;
}

/** `propose` resolves when the request is applied. No password is compared: each counts as different. */
export function localAccounts(
  auth: LocalAuth,
  propose: (request: ProposedRequest) => Promise<unknown>,
): AccountStore {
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
    addRole: (name) => propose(proposalOf(authRoleAdd, { name })),

    grantPermission(name, { access, key, end }) {
      const range = { key: fromBinaryKey(key), rangeEnd: fromBinaryKey(end) };
      const perm = { permType: accessTypes.indexOf(access) as Permission_Type, ...range };
      return propose(proposalOf(authRoleGrantPermission, { name, perm }));
    },

    revokePermission(role, { key, end }) {
      const range = { key: fromBinaryKey(key), rangeEnd: fromBinaryKey(end) };
      return propose(proposalOf(authRoleRevokePermission, { role, ...range }));
    },

    async addUser(name, password) {
      const hashedPassword = password === false ? "" : await hashOf(password);
      const options = { noPassword: password === false };
      await propose(proposalOf(authUserAdd, { name, hashedPassword, options }));
    },

    async setPassword(name, password) {
      const hashedPassword = await hashOf(password);
      await propose(proposalOf(authUserChangePassword, { name, hashedPassword }));
    },

    grantRole: (user, role) => propose(proposalOf(authUserGrantRole, { user, role })),
    revokeRole: (name, role) => propose(proposalOf(authUserRevokeRole, { name, role })),
    deleteUser: (name) => propose(proposalOf(authUserDelete, { name })),
    deleteRole: (role) => propose(proposalOf(authRoleDelete, { role })),
  };
}
