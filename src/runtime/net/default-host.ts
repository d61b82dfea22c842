/**
 * Finds the host's default address: the IPv4 address of the interface with the default route. Linux only, as
 * in etcd; undefined on other systems or without a default route.
 */
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";

export function defaultHost(): string | undefined {
  try {
    // systemd's ProcSubset=pid hides /proc/net, which is only a link to this directory.
    const name = defaultInterface(readFileSync("/proc/self/net/route", "utf8"));
    const addresses = name === undefined ? [] : (networkInterfaces()[name] ?? []);
    return addresses.find((one) => one.family === "IPv4")?.address;
  } catch {
    return undefined; // a missing or unreadable file means no route
  }
}

/** Returns the interface of the lowest-metric default route, given the contents of /proc/net/route. */
export function defaultInterface(routes: string): string | undefined {
  let best: string | undefined;
  let bestMetric = Number.POSITIVE_INFINITY;
  for (const line of routes.split("\n").slice(1)) {
    const [name, destination, , flags, , , metric, mask] = line.trim().split(/\s+/);
    if (!name || destination !== "00000000" || mask !== "00000000") continue;
    const isUp = (Number.parseInt(flags ?? "0", 16) & 1) === 1;
    if (isUp && Number(metric) < bestMetric) {
      best = name;
      bestMetric = Number(metric);
    }
  }
  return best;
}
