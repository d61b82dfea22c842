/**
 * Detects TLS settings that the runtime does not support, so that they are rejected at startup instead of
 * being ignored.
 */
import type { X509Certificate } from "node:crypto";
import { tls } from "../../runtime/lazy-builtins.ts";
import { fieldsOf, keyUsageBit } from "./certificate-fields.ts";
import type { TlsSettings } from "./tls-settings.ts";

/**
 * Returns the configured cipher suites that this runtime does not support.
 * @throws Error if it supports none of them, or cannot select cipher suites at all (Deno).
 */
export function checkRuntime({ cipherSuites }: TlsSettings): string[] {
  if (cipherSuites.length === 0) return [];
  if ("deno" in process.versions) {
    throw new Error("cipher suites cannot be configured on Deno; remove --cipher-suites, or use Bun or Node");
  }
  const unknown = cipherSuites.filter((suite) => !isKnown(suite));
  if (unknown.length === cipherSuites.length) {
    throw new Error(`none of the cipher suites is supported by this runtime: ${unknown.join(", ")}`);
  }
  return unknown;
}

/**
 * Whether this runtime rejects the certificate because its key usage lacks "digital signature". Only Bun
 * (BoringSSL) does.
 */
export function hasUnsupportedKeyUsage(certificate: X509Certificate): boolean {
  if (!("bun" in process.versions)) return false;
  const { keyUsage = keyUsageBit.digitalSignature } = fieldsOf(certificate);
  return (keyUsage & keyUsageBit.digitalSignature) === 0;
}

function isKnown(suite: string): boolean {
  try {
    tls().createSecureContext({ ciphers: suite });
    return true;
  } catch {
    return false;
  }
}
