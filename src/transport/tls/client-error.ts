/** Maps each runtime's handshake errors to Go's error messages. */

export const unknownAuthority =
  "tls: failed to verify certificate: x509: certificate signed by unknown authority";

/** Includes the remedy, because etcd accepts these certificates. */
export const keyUsageMessage =
  'the key usage of the certificate lacks "digital signature", which Bun requires; reissue it with ' +
  "keyUsage = digitalSignature, keyEncipherment";

const byCode: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
  CERT_NOT_YET_VALID: "tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
  INVALID_PURPOSE: "tls: failed to verify certificate: x509: certificate specifies an incompatible key usage",
  // Only BoringSSL reports this, during the handshake.
  ERR_SSL_KEY_USAGE_BIT_INCORRECT: `tls: failed to verify certificate: x509: ${keyUsageMessage}`,
  CERT_REVOKED: "tls: failed to verify certificate: x509: certificate is revoked",
  // Without a trusted issuer the chain cannot be verified further, regardless of any other problem.
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: unknownAuthority,
  SELF_SIGNED_CERT_IN_CHAIN: unknownAuthority,
  DEPTH_ZERO_SELF_SIGNED_CERT: unknownAuthority,
  CERT_SIGNATURE_FAILURE: unknownAuthority,
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE: "tls: client didn't provide a certificate",
  ERR_SSL_UNSUPPORTED_PROTOCOL: "tls: client offered only unsupported versions",
  ERR_SSL_NO_SHARED_CIPHER: "tls: no cipher suite supported by both client and server",
  ERR_SSL_NO_APPLICATION_PROTOCOL: "tls: client requested unsupported application protocols",
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: "remote error: tls: unknown certificate authority",
  ERR_SSL_TLSV1_UNKNOWN_CA: "remote error: tls: unknown certificate authority",
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: "remote error: tls: bad certificate",
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: "remote error: tls: unknown certificate",
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: "remote error: tls: expired certificate",
  ERR_TLS_HANDSHAKE_TIMEOUT: "tls: handshake timeout",
};

/** The client disconnected during the handshake or never completed it. This does not merit a warning. */
const hangUp = "EOF";

export interface HandshakeError {
  readonly text: string;
  /**
   * Whether the client simply disconnected, as port scanners and load balancer health checks routinely do.
   */
  readonly isHangUp: boolean;
}

/**
 * Describes a failed handshake. `authorizationError` is the runtime's verification error for the client
 * certificate, if the handshake got that far.
 */
export function handshakeErrorOf(cause: Error, authorizationError: unknown): HandshakeError {
  const code = codeOf(authorizationError) ?? (cause as { code?: string }).code ?? "";
  if (code === "ECONNRESET") return { text: hangUp, isHangUp: true };

  const text = byCode[code] ?? toGoMessage(withoutSourceLocation(cause.message));
  return { text, isHangUp: false };
}

/**
 * Returns Go's message for a handshake that the runtime aborted, or undefined if the certificate was not the
 * cause.
 */
export function certificateErrorOf(cause: Error): string | undefined {
  const text = byCode[codeOf(cause) ?? ""];
  return text?.includes("x509") ? text : undefined;
}

function codeOf(error: unknown): string | undefined {
  if (typeof error === "string" && error !== "") return error;
  return (error as { code?: string } | null | undefined)?.code;
}

/**
 * In TLS 1.3, a client that rejects the server's certificate sends its alert before it starts encrypting.
 * OpenSSL can read that alert, but Go and BoringSSL cannot and report an unrelated error.
 */
const toGoMessage = (text: string): string =>
  text === "tls: bad packet length" ? "local error: tls: bad record MAC" : text;

/**
 * Extracts the reason from an OpenSSL error, dropping the source location: `1A2B:error:0A000102:SSL
 * routines:f:reason:file:line:`.
 */
function withoutSourceLocation(message: string): string {
  const match = /error:[0-9a-fA-F]+:[^:]*:[^:]*:([^:\n]+)/.exec(message);
  if (match === null) return `tls: ${message.trim()}`;
  return `tls: ${match[1]!.toLowerCase().replaceAll("_", " ")}`;
}
