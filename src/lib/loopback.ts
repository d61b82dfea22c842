/** Recognizes the names and addresses that cannot be reached from another host. */
import { BlockList, isIP } from "node:net";

/**
 * Whether `host` is `localhost`, or an address in 127.0.0.0/8 or ::1, in any notation. An IPv6 address may
 * have brackets. Other names are not resolved, so `127.example.com` is not loopback.
 * @see Go's `net.IP.IsLoopback`, which also accepts an IPv4-mapped address.
 */
export function isLoopback(host: string): boolean {
  if (host.toLowerCase() === "localhost") return true;

  const address = host.replace(/^\[(.*)\]$/, "$1");
  const version = isIP(address);
  if (version === 0) return false;
  if (version === 4) return address.startsWith("127.");

  const loopback = new BlockList();
  loopback.addAddress("::1", "ipv6");
  loopback.addSubnet("::ffff:127.0.0.0", 104, "ipv6");
  return loopback.check(address, "ipv6");
}

/** Like `isLoopback`, for a browser, which also resolves the names below `localhost` by itself (RFC 6761). */
export const isLoopbackInBrowser = (host: string): boolean => isLoopback(host) || host.endsWith(".localhost");
