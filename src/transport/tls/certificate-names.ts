/** What a certificate says of whose it is. */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { DetailedPeerCertificate, TLSSocket } from "node:tls";
import { fieldsOf, nameKind } from "./certificate-fields.ts";

/** The certificate that the other end showed, if it showed one. */
export function shownCertificate(socket: TLSSocket): X509Certificate | undefined {
  const { raw } = (socket.getPeerCertificate() ?? {}) as { raw?: Buffer };
  return raw === undefined || raw.length === 0 ? undefined : new X509Certificate(raw);
}

/** What the other end showed, and those who signed it as far as they are known, from the leaf on. */
export function chainOf(socket: TLSSocket): DetailedPeerCertificate[] {
  const chain = new Set<DetailedPeerCertificate>();
  let certificate: DetailedPeerCertificate | undefined = socket.getPeerCertificate(true);
  // The last one is its own issuer.
  while (certificate?.raw !== undefined && !chain.has(certificate)) {
    chain.add(certificate);
    certificate = certificate.issuerCertificate;
  }
  return [...chain];
}

/**
 * A name as the runtime tells it, in one line. Many certificates have alternative names and no subject: some runtimes give no
 * text at all then.
 */
export const nameInLine = (name: string | undefined): string => (name ?? "").replaceAll("\n", ",");

/** Go's `CommonName`: the last one, if there are several; empty if there is none. */
export function commonNameOf(socket: TLSSocket): string {
  const subject = socket.getPeerCertificate()?.subject;
  const name = subject?.CN as string | string[] | undefined;
  return (Array.isArray(name) ? name.at(-1) : name) ?? "";
}

export interface AlternativeNames {
  readonly dns: readonly string[];
  readonly ips: readonly string[];
}

/** From the DER, because the text that runtimes make of it can be misread: a URI may hold "DNS:" and more. */
export function alternativeNamesOf(certificate: X509Certificate): AlternativeNames {
  const names = fieldsOf(certificate).alternativeNames;
  const bytesOf = (wanted: number) =>
    names.filter(({ kind }) => kind === wanted).map(({ octets: bytes }) => bytes);
  return {
    dns: bytesOf(nameKind.dns).map((bytes) => bytes.toString("latin1")),
    ips: bytesOf(nameKind.ip).map(addressIn),
  };
}

function addressIn(bytes: Buffer): string {
  if (bytes.length === 4) return bytes.join(".");
  if (bytes.length !== 16) throw new Error(`x509: cannot parse IP address of length ${bytes.length}`);
  const groups = bytes.toString("hex").match(/.{4}/g)!;
  // A URL has the short form, which Go writes, too.
  return new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1);
}

/** Whether the certificate is for this host name or address; its common name does not count, as in Go. */
export function isFor(certificate: X509Certificate, host: string): boolean {
  const plain = host.replace(/^\[(.*)\]$/, "$1");
  if (isIP(plain) !== 0) return certificate.checkIP(plain) !== undefined;
  // Not by `checkHost`: not every runtime can be told to leave the common name alone.
  return alternativeNamesOf(certificate).dns.some((pattern) => matches(pattern, plain));
}

/** Undefined: the certificate is for this host name or address; else for whom it is, in Go's words. */
export function whyNotFor(certificate: X509Certificate, host: string): string | undefined {
  if (isFor(certificate, host)) return undefined;
  const { dns, ips } = alternativeNamesOf(certificate);
  if (dns.length + ips.length === 0 && /^CN=/m.test(certificate.subject)) {
    return "x509: certificate relies on legacy Common Name field, use SANs instead";
  }
  const isAddress = isIP(host) !== 0;
  const names = isAddress ? ips : dns;
  if (names.length > 0) return `x509: certificate is valid for ${names.join(", ")}, not ${host}`;
  return isAddress
    ? `x509: cannot validate certificate for ${host} because it doesn't contain any IP SANs`
    : `x509: certificate is not valid for any names, but wanted to match ${host}`;
}

/** "*" stands for the whole first label, and for one label only. */
function matches(pattern: string, host: string): boolean {
  if (host !== "" && host !== "." && pattern.toLowerCase() === host.toLowerCase()) return true;
  const want = labels(pattern);
  // As in Go, a trailing dot is ignored in the host name, but not in the certificate.
  const have = labels(host.replace(/\.$/, ""));
  if (want.length !== have.length || have.includes("")) return false;
  return want.every((label, i) => label === have[i] || (i === 0 && label === "*" && want.length > 1));
}

const labels = (name: string): string[] => name.toLowerCase().split(".");
