/**
 * Returns a host in the form used for certificate checks and the Host header. Strips a trailing dot, which
 * matters only to DNS, and an IPv6 zone, which names a local interface (RFC 6874, section 4).
 */
export const hostForRequest = (host: string): string =>
  host.includes(":") ? host.replace(/%.*$/, "") : host.replace(/\.$/, "");
