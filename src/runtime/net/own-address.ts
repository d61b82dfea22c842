/** Tells a client on this host from one on another host, or in another container. */
import { isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { isLoopback } from "../../lib/loopback.ts";

/**
 * Whether `address` is `ip:port` with an address of this host, or no network address at all, such as the path
 * of a unix socket. False if in doubt.
 */
export function isOwnAddress(address: string): boolean {
  const host = /^\[?(.*?)\]?:\w+$/.exec(address)?.[1];
  // A socket that is closed has no address any more.
  if (host === "") return false;
  if (host === undefined || isIP(host) === 0 || isLoopback(host)) return true;

  try {
    return Object.values(networkInterfaces()).some((own) => own?.some((one) => one.address === host));
  } catch {
    // A service's sandbox may deny the netlink socket.
    return false;
  }
}
