/** Enables and disables authentication. */

import { errors } from "../../codec/errors/table.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import type { AuthState } from "./auth-state.ts";
import { rootName } from "./caller.ts";

/**
 * Returns no changes if authentication is already enabled.
 * @throws EtcdError unless the root user exists and has the root role.
 */
export function enableAuth(state: AuthState): MetaChange[] {
  if (state.enabled) return [];
  const root = state.user(rootName);
  if (!root) throw errors.rootUserNotExist();
  if (!root.roles.includes(rootName)) throw errors.rootRoleNotExist();
  return [state.setEnabled(true)];
}

/** Returns no changes if authentication is already disabled. */
export function disableAuth(state: AuthState): MetaChange[] {
  return state.enabled ? state.commit(state.setEnabled(false)) : [];
}
