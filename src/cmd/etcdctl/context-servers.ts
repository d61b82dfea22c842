/** Decides whether a command connects only to servers that may receive a context's password or token. */
import { type Endpoint, parseEndpoint, usesTls } from "../../client/endpoint.ts";
import type { FlagValues } from "../flags/flags.ts";

/** What a context itself specifies about its servers. */
export interface ContextServers {
  readonly endpoints: readonly string[];
  /** Its `discovery-srv`, or empty. */
  readonly domain: string;
  /** Whether the command's CA is the context's. */
  readonly hasOwnCa: boolean;
}

/**
 * True if each server is one of the context's, or must present a certificate from its CA. `flags` has the
 * context's settings already.
 */
export function reachesOnly(own: ContextServers, flags: FlagValues): boolean {
  const verifiesWithOwnCa = own.hasOwnCa && !flags.bool("insecure-skip-tls-verify");
  const domain = flags.string("discovery-srv");
  if (domain !== "" && domain === own.domain && !flags.isGiven("endpoints")) return true;

  // With a CA, discovery drops the endpoints without TLS unless the flag accepts them.
  const acceptsPlainRecords = flags.isGiven("insecure-discovery") && flags.bool("insecure-discovery");
  const isOtherDomain = domain !== "" && domain !== own.domain;
  if (isOtherDomain && (!verifiesWithOwnCa || acceptsPlainRecords)) return false;

  const isSecure = (endpoint: Endpoint) => usesTls(endpoint, hasTlsOptions(flags));
  const ownEndpoints = own.endpoints.map(parse);
  const isOwn = (given: Endpoint) =>
    ownEndpoints.some((one) => hasSameAddress(one, given) && (isSecure(given) || !isSecure(one)));

  // An embedded store's directory is reached without TLS.
  const isVerified = (given: Endpoint) =>
    verifiesWithOwnCa && isSecure(given) && !given.text.startsWith("dir://");
  return flags
    .strings("endpoints")
    .map(parse)
    .every((given) => isOwn(given) || isVerified(given));
}

const parse = (text: string): Endpoint => parseEndpoint(text.trim());

const hasSameAddress = (a: Endpoint, b: Endpoint): boolean =>
  a.target.replace(/\/$/, "") === b.target.replace(/\/$/, "") && "path" in a.address === "path" in b.address;

function hasTlsOptions(flags: FlagValues): boolean {
  const hasFiles = ["cacert", "cert", "cluster-secret-file"].some((name) => flags.string(name) !== "");
  return hasFiles || !flags.bool("insecure-transport") || flags.bool("insecure-skip-tls-verify");
}
