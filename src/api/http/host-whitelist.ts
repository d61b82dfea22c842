/**
 * `--host-whitelist`: protection against DNS rebinding (CVE-2018-5702). A website can resolve its own domain
 * to this server's address and reach the server through its visitors' browsers, but such requests still carry
 * that domain in the Host header.
 */
import { goQuote } from "../../lib/go-quote.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Peer } from "../../transport/grpc.ts";
import { allowsAllHosts, hostName } from "../../transport/host-header.ts";
import type { HttpHeaders } from "../../transport/http.ts";
import { httpError } from "./text-response.ts";

interface HostCheckOptions {
  readonly isExempt?: (name: string) => boolean;
  /** Whether the error names the library's option too. */
  readonly isLibrary?: boolean | undefined;
}

/**
 * Returns a check that rejects non-TLS requests whose host is neither in `allowed` nor exempt, by returning
 * the response.
 */
export function createHostCheck(
  allowed: readonly string[],
  logger: Logger,
  { isExempt, isLibrary }: HostCheckOptions = {},
): (headers: HttpHeaders, peer: Peer) => Response | undefined {
  if (allowsAllHosts(allowed)) return () => undefined;
  const names = new Set(allowed);
  return (headers, peer) => {
    if (peer.secure) return undefined;
    const host = hostName(headers.get("host") ?? "");
    if (names.has(host) || isExempt?.(host)) return undefined;
    logger.warn("rejecting HTTP request to prevent DNS rebinding attacks", { host });
    const advice = isLibrary
      ? "This server is embedded: add the hostname to the option `hostWhitelist`.\n"
      : "";
    return httpError(`${unrecognizedHostText(host)}${advice}\n`, 421);
  };
}

/** etcd's exact text, because users search for it. */
const unrecognizedHostText = (host: string): string => `
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist ${goQuote(host)}

This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).
`;
