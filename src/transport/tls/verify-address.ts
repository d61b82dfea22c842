/**
 * A connecting member's address must match its certificate: either one of its IP addresses, or a host with
 * one of its DNS names. A certificate with neither is accepted from any address.
 */
import type { X509Certificate } from "node:crypto";
import { goQuote } from "../../lib/go-quote.ts";
import { lookupHost, nameResolver } from "../../runtime/dns/lookup-host.ts";
import { alternativeNamesOf, isValidForHost } from "./certificate-names.ts";

export interface Resolver {
  /** Returns the host names of an address. */
  reverse(address: string): Promise<readonly string[]>;
  /** Returns the addresses of a host name. */
  lookup(name: string): Promise<readonly string[]>;
}

export const systemResolver: Resolver = {
  reverse: (address) => nameResolver.namesOf(address),
  lookup: async (name) => (await lookupHost(name)).map(({ address }) => address),
};

/**
 * Returns etcd's error message if `address` (without a port) does not match the certificate, otherwise
 * undefined.
 */
export async function addressMismatchError(
  address: string,
  certificate: X509Certificate,
  resolver: Resolver,
): Promise<string | undefined> {
  const { dns, ips } = alternativeNamesOf(certificate);
  if (ips.length === 0 && dns.length === 0) return undefined;
  if (ips.length > 0) {
    if (isValidForHost(certificate, address)) return undefined;
    if (dns.length === 0) {
      return `x509: certificate is valid for ${ips.join(", ")}, not ${address}`;
    }
  }
  const found = await matchesDnsName(dns, address, resolver);
  if (found === true) return undefined;
  const names = dns.map((name) => goQuote(name)).join(" ");
  const detail = found === false ? "" : ` (${found})`;
  return `tls: ${goQuote(address)} does not match any of DNSNames [${names}]${detail}`;
}

/**
 * Returns whether `address` belongs to one of the DNS names. If there is no match and a lookup failed,
 * returns the last lookup error instead.
 */
async function matchesDnsName(
  dns: readonly string[],
  address: string,
  resolver: Resolver,
): Promise<boolean | string> {
  let failure: string | undefined;
  const recordFailure = (cause: Error) => {
    failure = cause.message;
    return [] as readonly string[];
  };
  const suffixes = dns.filter((name) => name.startsWith("*.")).map((name) => name.slice(1));
  const names = dns.filter((name) => !name.startsWith("*."));
  for (const found of await resolver.reverse(address).catch(recordFailure)) {
    const name = found.replace(/\.$/, "");
    if (names.includes(name) || suffixes.some((suffix) => name.endsWith(suffix))) return true;
  }
  for (const name of names) {
    if ((await resolver.lookup(name).catch(recordFailure)).includes(address)) return true;
  }
  return failure ?? false;
}
