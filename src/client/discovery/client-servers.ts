/** Discovers a cluster's client endpoints from the DNS SRV records of a domain. */
import type { NameResolver } from "../../runtime/dns/lookup-host.ts";
import { lookupSrv } from "../../runtime/dns/lookup-srv.ts";

export interface DiscoveredServer {
  /** Includes the trailing dot, as in clientv3. */
  readonly host: string;
  readonly port: number;
  /** Lower values are preferred. */
  readonly priority: number;
  readonly weight: number;
  readonly isSecure: boolean;
}

/**
 * Returns the TLS servers followed by the plaintext ones.
 * @throws Error with etcd's text if there are no records.
 */
export async function discoverServers(
  domain: string,
  serviceName: string,
  resolver?: NameResolver,
): Promise<DiscoveredServer[]> {
  const suffix = serviceName === "" ? "" : `-${serviceName}`;
  const found: DiscoveredServer[] = [];
  const failures: string[] = [];
  for (const [service, isSecure] of [
    [`_etcd-client-ssl${suffix}`, true],
    [`_etcd-client${suffix}`, false],
  ] as const) {
    try {
      for (const { name: host, ...record } of await lookupSrv(`${service}._tcp.${domain}`, resolver))
        found.push({ host, ...record, isSecure });
    } catch (error) {
      failures.push((error as Error).message);
    }
  }
  if (found.length === 0) throw new Error(`dns lookup errors: ${failures.join(" and ")}`);
  return found;
}

export function urlOfServer({ host, port, isSecure }: DiscoveredServer): string {
  const scheme = isSecure ? "https" : "http";
  const bracketed = host.includes(":") ? `[${host}]` : host;
  return `${scheme}://${bracketed}:${port}`;
}
