/**
 * Interprets /etc/resolv.conf, /etc/hosts and /etc/nsswitch.conf by the rules of Go's resolver, which etcd's
 * Linux builds use.
 * @see resolv.conf(5), hosts(5) and nsswitch.conf(5).
 */
import { isIP, isIPv4 } from "node:net";

export interface DnsServer {
  readonly address: string;
  readonly port: number;
}

export interface ResolverConfig {
  readonly servers: readonly DnsServer[];
  /** The search domains, each with a trailing dot. */
  readonly search: readonly string[];
  /** A name with at least this many dots is tried as it is before the search domains. */
  readonly ndots: number;
  /** The limit for one query to one server. */
  readonly timeoutMs: number;
  /** How often each server is tried. */
  readonly attempts: number;
  /** Whether each query starts at the next server. */
  readonly rotates: boolean;
  /** Whether the AAAA query waits for the A query, for servers that drop one of two concurrent queries. */
  readonly isSequential: boolean;
  readonly usesTcp: boolean;
}

const serversMax = 3;
const defaultServers = ["127.0.0.1", "::1"];
/** The limit of RFC 1035, with the trailing dot. */
const nameLengthMax = 254;

const rooted = (name: string): string => (name.endsWith(".") ? name : `${name}.`);
const fieldsOf = (line: string): string[] => line.trim().split(/\s+/);

/**
 * Parses resolv.conf. Without search domains, the domain of `hostname` is the only one. Unknown lines are
 * ignored.
 */
export function parseResolvConf(text: string, hostname: string): ResolverConfig {
  const addresses: string[] = [];
  const options: string[] = [];
  let search: string[] = [];
  for (const line of text.split("\n")) {
    const [keyword, ...values] = fieldsOf(line);
    if (keyword === "nameserver") addresses.push(...values.slice(0, 1).filter(isIP));
    if (keyword === "options") options.push(...values);

    // The last `search` or `domain` line wins.
    if (keyword === "search") search = values;
    if (keyword === "domain" && values.length > 0) search = values.slice(0, 1);
  }

  const domains = search.map(rooted).filter((domain) => domain !== ".");
  const hostDomain = /\.(.+)/.exec(hostname)?.[1];
  if (domains.length === 0 && hostDomain !== undefined) domains.push(rooted(hostDomain));

  const numberOf = (name: string, fallback: number): number => {
    const option = options.findLast((text) => text.startsWith(`${name}:`));
    if (option === undefined) return fallback;
    return Number(/^\d*/.exec(option.slice(name.length + 1))![0]);
  };
  const hasOption = (...names: string[]) => names.some((name) => options.includes(name));

  const servers = addresses.length > 0 ? addresses.slice(0, serversMax) : defaultServers;
  return {
    servers: servers.map((address) => ({ address, port: 53 })),
    search: domains,
    ndots: Math.min(15, numberOf("ndots", 1)),
    timeoutMs: 1000 * Math.max(1, numberOf("timeout", 5)),
    attempts: Math.max(1, numberOf("attempts", 2)),
    rotates: hasOption("rotate"),
    isSequential: hasOption("single-request", "single-request-reopen"),
    usesTcp: hasOption("use-vc", "usevc", "tcp"),
  };
}

/**
 * Returns the fully qualified names to query for `name`, in order. There are none if it is not a valid DNS
 * name.
 */
export function searchList(name: string, { search, ndots }: ResolverConfig): string[] {
  const hasValidLabels = /^(?:[\w-]{1,63}\.)+$/.test(rooted(name));
  const isNumeric = /^[\d.]+$/.test(name);
  if (!hasValidLabels || isNumeric) return [];

  const names = name.endsWith(".") ? [] : search.map((domain) => `${name}.${domain}`);
  const dots = name.split(".").length - 1;
  if (dots >= ndots) names.unshift(rooted(name));
  else names.push(rooted(name));

  return names.filter(({ length }) => length <= nameLengthMax);
}

/** Whether nsswitch.conf lists DNS before the hosts file. */
export function prefersDns(nsswitch: string): boolean {
  const sources = fieldsOf(/^\s*hosts\s*:([^#\n]*)/m.exec(nsswitch)?.[1] ?? "");
  return sources.includes("dns") && sources.indexOf("dns") < sources.indexOf("files");
}

/** Returns the addresses that the hosts file has for `name`. Case and a trailing dot make no difference. */
export function addressesInHosts(hosts: string, name: string): string[] {
  const wanted = rooted(name.toLowerCase());
  return hostsEntries(hosts, wanted.slice(0, -1))
    .filter(({ names }) => names.map(rooted).includes(wanted))
    .map(({ address }) => address);
}

/** Returns the names that the hosts file has for `address`. */
export function namesInHosts(hosts: string, address: string): string[] {
  return hostsEntries(hosts, isIPv4(address) ? address : ":")
    .filter((entry) => isSameAddress(entry.address, address))
    .flatMap(({ names }) => names);
}

/** Whether two texts spell the same IP address. */
export const isSameAddress = (a: string, b: string): boolean => reverseName(a) === reverseName(b);

/** Parses only the lines that contain `part`, because a hosts file with a block list has 100,000 lines. */
function hostsEntries(hosts: string, part: string): { address: string; names: string[] }[] {
  const text = `\n${hosts.toLowerCase()}\n`;
  const entries = [];
  let at = text.indexOf(part, 1);
  while (at >= 0 && at < text.length) {
    const end = text.indexOf("\n", at);
    const line = text.slice(text.lastIndexOf("\n", at - 1), end);
    const [address = "", ...names] = fieldsOf(line.replace(/#.*/, ""));
    if (isIP(address) !== 0) entries.push({ address, names });
    at = text.indexOf(part, end + 1);
  }
  return entries;
}

/** Returns the name of the PTR record for an IP address (RFC 1035, 3.5, and RFC 3596, 2.5). */
export function reverseName(address: string): string {
  if (isIPv4(address)) return `${address.split(".").reverse().join(".")}.in-addr.arpa.`;

  const withoutZone = address.replace(/%.*/, "");
  // A URL spells an embedded IPv4 address in hexadecimal too.
  const text = new URL(`http://[${withoutZone}]`).hostname.slice(1, -1);
  const [head = [], tail = []] = text.split("::").map((half) => half.split(":").filter(Boolean));
  const zeros = Array<string>(8 - head.length - tail.length).fill("0");
  const digits = [...head, ...zeros, ...tail].flatMap((group) => [...group.padStart(4, "0")]);
  return `${digits.reverse().join(".")}.ip6.arpa.`;
}
