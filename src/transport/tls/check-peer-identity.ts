/** Checks a verified peer certificate against the allowed names and the revocation list. */
import type { DetailedPeerCertificate, TLSSocket } from "node:tls";
import { fieldsOf } from "./certificate-fields.ts";
import { chainOf, commonNameOf, isValidForHost, peerCertificate } from "./certificate-names.ts";
import { normalizeSerial, type RevocationList } from "./read-crl.ts";
import type { TlsSettings } from "./tls-settings.ts";

/**
 * Returns etcd's error message if the peer's name is not allowed or its certificate is revoked, otherwise
 * undefined.
 */
export function peerIdentityError(
  socket: TLSSocket,
  settings: TlsSettings,
  revoked: readonly RevocationList[],
): string | undefined {
  if (!hasAllowedName(socket, settings)) return "client certificate authentication failed";
  const revokedSerial = revoked.length === 0 ? undefined : findRevokedSerial(chainOf(socket), revoked);
  return revokedSerial === undefined ? undefined : `transport: certificate serial ${revokedSerial} revoked`;
}

/**
 * Returns the serial number of a revoked certificate in the chain, if any. As in etcd, a list of another
 * issuer applies to the leaf, unless its own issuer has one. For CAs the issuer must match, because many CAs
 * share a serial number with the first certificate they signed, and the runtime's chain also includes CAs
 * that came from the CA file.
 */
function findRevokedSerial(
  chain: readonly DetailedPeerCertificate[],
  lists: readonly RevocationList[],
): string | undefined {
  for (const [at, certificate] of chain.entries()) {
    const { issuer } = fieldsOf(certificate);
    const own = lists.filter((list) => list.issuer.equals(issuer));
    const applicable = at === 0 && own.length === 0 ? lists : own;

    const serial = normalizeSerial(certificate.serialNumber);
    if (applicable.some((list) => list.has(serial))) return serial;
  }
  return undefined;
}

function hasAllowedName(socket: TLSSocket, { allowedCommonNames, allowedHostnames }: TlsSettings): boolean {
  if (allowedCommonNames.length > 0) return allowedCommonNames.includes(commonNameOf(socket));
  if (allowedHostnames.length === 0) return true;
  const certificate = peerCertificate(socket);
  return certificate !== undefined && allowedHostnames.some((host) => isValidForHost(certificate, host));
}
