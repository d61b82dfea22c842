/** Decides who may reach the keys while a root password is in the environment, and authentication is off. */
import type { KeyDenial } from "../../api/grpc/guard-keys.ts";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { passwordMismatch } from "../../config/bitnami.ts";
import type { Config } from "../../config/config.ts";
import { isOwnAddress } from "../../runtime/net/own-address.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";
import type { Peer } from "../../transport/grpc.ts";
import { requiresClientCertificates } from "../../transport/tls/tls-settings.ts";

/** Undefined without such a password. */
export function keyDenialOf(config: Config, auth: Pick<AuthState, "wasEverEnabled">): KeyDenial | undefined {
  const mismatch = passwordMismatch(config, false);
  if (mismatch === undefined) return undefined;

  const text = `etclite: ${mismatch.text}: ${mismatch.remedy}`;
  const hasCertificate = ({ secure }: Peer) => secure && requiresClientCertificates(config);
  const admitted = new WeakSet<Peer>();

  return (peer) => {
    if (auth.wasEverEnabled || admitted.has(peer)) return undefined;
    if (!hasCertificate(peer) && !isOwnAddress(peer.address))
      return new EtcdError(GrpcCode.permissionDenied, text);

    admitted.add(peer);
    return undefined;
  };
}
