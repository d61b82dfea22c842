/** DNS discovery (`--discovery-srv`): reads the cluster's members from a domain's SRV records. */
import { type Config, ConfigError } from "../../config/config.ts";
import type { EtcdUrl } from "../../lib/etcd-url.ts";
import type { Logger } from "../../lib/logger.ts";

interface SrvRecord {
  /** A host name with a trailing dot. */
  readonly name: string;
  readonly port: number;
}

export interface DnsLookups {
  /** Resolves the SRV records of `_service._tcp.domain`. Rejects if there are none. */
  srv(name: string): Promise<readonly SrvRecord[]>;
  /** Resolves a host name to its addresses. */
  host(name: string): Promise<readonly { readonly address: string }[]>;
}

type DnsConfig = Pick<Config, "name" | "discoverySrv" | "discoverySrvName" | "initialAdvertisePeerUrls">;

/**
 * Returns the cluster in `--initial-cluster` syntax.
 * @throws ConfigError if no records are found or this member is not among them, or the signal's reason.
 */
export async function clusterFromDns(
  config: DnsConfig,
  lookups: DnsLookups,
  logger: Logger,
  signal?: AbortSignal,
): Promise<string> {
  const suffix = config.discoverySrvName === "" ? "" : `-${config.discoverySrvName}`;
  const pairs: string[] = [];
  const failures: string[] = [];
  const names = { next: 0 };
  for (const [scheme, service] of [
    ["https", `etcd-server-ssl${suffix}`],
    ["http", `etcd-server${suffix}`],
  ] as const) {
    let found: string[] = [];
    let failure: string | undefined;
    try {
      found = await membersOf(config, { scheme, service, names }, lookups);
    } catch (error) {
      failure = `error querying DNS SRV records for _${service} ${(error as Error).message}`;
      failures.push(failure);
    }
    signal?.throwIfAborted();

    pairs.push(...found);
    logger.info(`get cluster for ${service.replace(suffix, "")} SRV`, {
      "service-scheme": scheme,
      "service-name": service,
      "server-name": config.name,
      "discovery-srv": config.discoverySrv,
      "advertise-peer-urls": config.initialAdvertisePeerUrls.map(({ href }) => href),
      "found-cluster": found,
      ...(failure !== undefined && { error: failure }),
    });
  }
  if (failures.length > 0)
    logger.warn("failed to resolve during SRV discovery", { error: failures.join("\n") });
  if (pairs.length === 0) throw new ConfigError(`error setting up initial cluster: ${failures.join("\n")}`);
  for (const node of pairs) logger.info("got bootstrap from DNS for etcd-server", { node });
  if (!pairs.some((pair) => pair.startsWith(`${config.name}=`))) {
    const quoted = JSON.stringify(config.name);
    throw new ConfigError(
      `error setting up initial cluster: cannot find local etcd member ${quoted} in SRV records`,
    );
  }
  return pairs.join(",");
}

interface Service {
  readonly scheme: "http" | "https";
  readonly service: string;
  /** Counter that names the other members, shared by both services. */
  readonly names: { next: number };
}

async function membersOf(
  config: DnsConfig,
  { scheme, service, names }: Service,
  lookups: DnsLookups,
): Promise<string[]> {
  const own = await ownUrlsByAddress(config, lookups);
  const records = await lookups.srv(`_${service}._tcp.${config.discoverySrv}`);

  const pairs: string[] = [];
  let failure: Error | undefined;
  for (const { name, port } of records) {
    const host = name.replace(/\.$/, "");
    const url = `${scheme}://${host.includes(":") ? `[${host}]` : host}:${port}`;
    let addresses: string[];
    try {
      addresses = await resolveAddresses(name, port, lookups);
    } catch (error) {
      failure = error as Error;
      continue;
    }

    const local = addresses.map((address) => own.get(address)).find(Boolean);
    if (local === undefined) {
      pairs.push(`${names.next++}=${url}`);
    } else if (local.scheme === scheme) {
      pairs.push(`${config.name}=${url}`);
    } else {
      failure = new Error(
        `bootstrap at ${url} from DNS for ${service} has scheme mismatch with expected peer ${local.href}`,
      );
    }
  }

  if (pairs.length === 0 && failure) throw failure;
  return pairs;
}

/** Returns this member's peer URLs, by the addresses and ports that they resolve to. */
async function ownUrlsByAddress(config: DnsConfig, lookups: DnsLookups): Promise<Map<string, EtcdUrl>> {
  const own = new Map<string, EtcdUrl>();
  for (const url of config.initialAdvertisePeerUrls) {
    const addresses = await resolveAddresses(url.hostname, url.port, lookups);
    for (const address of addresses) own.set(address, url);
  }
  return own;
}

async function resolveAddresses(host: string, port: number, lookups: DnsLookups): Promise<string[]> {
  const found = host === "" ? [{ address: "0.0.0.0" }] : await lookups.host(host);
  return found.map(({ address }) => `${address} ${port}`);
}
