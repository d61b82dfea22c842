/**
 * Verifies a peer's certificate: uses the runtime's result, and falls back to Go's rules if the runtime
 * rejects it.
 */
import { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { chainOf, peerCertificate } from "./certificate-names.ts";
import { unknownAuthority } from "./client-error.ts";
import { certificatesIn } from "./read-pem.ts";
import type { CaOption } from "./tls-settings.ts";
import {
  type ChainOptions,
  chainVerificationError,
  type ParsedCertificate,
  parseCertificate,
} from "./verify-chain.ts";

/**
 * Verifies the peer after a handshake with `rejectUnauthorized: false`. Returns Go's error message, or
 * undefined if the certificate is valid. `ca` must be the value used for the handshake.
 */
export function peerCertificateError(
  socket: TLSSocket,
  ca: CaOption,
  usage: ChainOptions["usage"],
): string | undefined {
  // The runtime would have used its own CAs instead of an empty list or file.
  if (ca === undefined || !hasCertificate(ca)) return unknownAuthority;
  if (isAcceptedByRuntime(socket)) return undefined;

  const error = chainVerificationError(presentedChain(socket), {
    trustAnchors: parseTrustAnchors(ca),
    usage,
    nowMs: Date.now(),
    areConstraintsVerified: socket.authorized,
  });
  return error && `tls: failed to verify certificate: ${error}${otherSecretHint(socket, ca)}`;
}

/** cluster-secret.ts gives its CAs these names. */
function otherSecretHint(socket: TLSSocket, ca: NonNullable<CaOption>): string {
  const issuer = peerCertificate(socket)?.issuer ?? "";
  const id = /^CN=etclite (?:peer|client) CA (\w{12})$/.exec(issuer)?.[1];
  if (id === undefined) return "";

  const authorities = certificatesIn([ca].flat().join("\n"));
  const hasSecret = authorities.some(({ subject }) => subject.endsWith(id));
  if (hasSecret) return "";

  return ` (it comes from another cluster secret, with the ID ${id}: unless it was evicted, give the members one secret with \`etclite join\`, and clients files from \`etclite ctl cert issue\`)`;
}

/**
 * Whether the runtime accepted the certificate and its result is reliable. Deno follows a chain only up to
 * the CAs in `ca`, without checking their validity periods or path length constraints.
 */
const isAcceptedByRuntime = (socket: TLSSocket): boolean =>
  socket.authorized && !("deno" in process.versions);

const hasCertificate = (ca: NonNullable<CaOption>): boolean =>
  [ca].flat().some((pem) => pem.includes("CERTIFICATE-----"));

/**
 * Well above the size of a normal chain. Any peer can send 300 certificates, and Bun takes 0.1 ms to return
 * each one that has a P-521 key.
 */
const sessionBytesMax = 16_384;

/**
 * Returns the peer's chain. If the chain is oversized, returns only the leaf, which a trusted CA may have
 * signed directly.
 */
function presentedChain(socket: TLSSocket): readonly X509Certificate[] {
  // On Bun, the session contains every certificate that the peer sent.
  if ((socket.getSession()?.length ?? 0) <= sessionBytesMax) {
    return chainOf(socket).map(({ raw }) => new X509Certificate(raw));
  }
  const leaf = peerCertificate(socket);
  return leaf === undefined ? [] : [leaf];
}

/** Caches the parsed CAs for each loaded set of files. */
const known = new WeakMap<object, readonly ParsedCertificate[]>();

function parseTrustAnchors(ca: NonNullable<CaOption>): readonly ParsedCertificate[] {
  const read = () => [ca].flat().flatMap((pem) => certificatesIn(String(pem)).map(parseCertificate));
  if (typeof ca === "string") return read();
  const found = known.get(ca) ?? read();
  known.set(ca, found);
  return found;
}
