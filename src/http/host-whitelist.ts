/**
 * `--host-whitelist`: protection against DNS rebinding (CVE-2018-5702). A website can resolve its own domain
 * to this server's address and reach the server through its visitors' browsers, but such requests still carry
 * that domain in the Host header.
 */
import type { Context, MiddlewareHandler } from "hono";
import { goQuote } from "../lib/go-quote.ts";
import type { Logger } from "../lib/logger.ts";
import { httpError } from "./text-response.ts";

/** Rejects non-TLS requests whose host is not in `allowed`. An empty list or "*" allows every host. */
export function checkHost(
  allowed: readonly string[],
  isSecure: (context: Context) => boolean,
  logger: Logger,
): MiddlewareHandler {
  if (allowed.length === 0 || allowed.includes("*")) return (_, next) => next();
  const names = new Set(allowed);
  return async (context, next) => {
    if (isSecure(context)) return next();
    const host = hostName(context);
    if (names.has(host)) return next();
    logger.warn("rejecting HTTP request to prevent DNS rebinding attacks", { host });
    return httpError(`${unrecognizedHostText(host)}\n`, 421);
  };
}

/** Returns the Host header without its port. A value that is not `host:port` is returned unchanged. */
function hostName(context: Context): string {
  const host = context.req.header("host") ?? "";
  const match = /^(?:\[([^[\]]*)\]|([^:[\]]*)):[^:[\]]*$/.exec(host);
  return match ? (match[1] ?? match[2] ?? "") : host;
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
