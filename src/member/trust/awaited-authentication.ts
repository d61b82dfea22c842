/** Closes a member to clients while it ignores a setting that has requested authentication. */
import type { KeyDenial } from "../../api/grpc/guard-keys.ts";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { Config } from "../../config/config.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";

const text =
  "etclite: authentication was requested by a setting that this member ignores, and is disabled: " +
  "`etclite ctl status` names the setting; correct it, and restart the member";

/** Undefined without such a setting. */
export function awaitedAuthenticationOf(
  config: Config,
  auth: Pick<AuthState, "enabled">,
): KeyDenial | undefined {
  if (!config.awaitsAuthentication) return undefined;

  const denialOf = () => (auth.enabled ? undefined : new EtcdError(GrpcCode.permissionDenied, text));
  return Object.assign(denialOf, { coversAdministration: true as const });
}
