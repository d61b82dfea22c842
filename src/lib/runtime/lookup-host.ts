/**
 * Hostname resolution for all outgoing connections and for URL comparison. It differs from the runtimes'
 * default in three ways, to match what etcd users expect.
 *
 * On Bun, it uses the c-ares resolver, which needs no threads. By default, Bun calls the system resolver in
 * the thread pool that also writes and syncs files, which has two threads on a small host. An unresponsive
 * DNS server would block them for many seconds and stall all durable writes.
 *
 * A name with a trailing dot (`etcd-0.etcd.default.svc.cluster.local.`) matches its /etc/hosts entry without
 * the dot.
 *
 * `localhost` resolves to loopback even if neither /etc/hosts nor DNS defines it (RFC 6761, section 6.3).
 */
import type { LookupAddress } from "node:dns";
import { readFile } from "node:fs/promises";
import { isIP, type LookupFunction } from "node:net";
import { dns } from "./lazy-builtins.ts";

/** A hostname does not exist or cannot currently be resolved. */
export class LookupError extends Error {
  override readonly name = "LookupError";
  /** The `node:dns` error code, such as `ENOTFOUND`. */
  readonly code: string;

  constructor(hostname: string, cause: unknown) {
    const code = String((cause as { code?: unknown }).code ?? (cause as Error).message).replace(/^DNS_/, "");
    super(`lookup ${hostname}: ${goMessages[code] ?? code}`, { cause });
    this.code = code;
  }
}

/** Go's messages for resolver errors. */
const goMessages: Readonly<Record<string, string>> = {
  ENOTFOUND: "no such host",
  ENODATA: "no such host",
  EAI_AGAIN: "server misbehaving",
  ESERVFAIL: "server misbehaving",
  ETIMEOUT: "i/o timeout",
  ECONNREFUSED: "connection refused",
};

/**
 * Resolves a hostname to its addresses, in order of preference. An IP address resolves to itself.
 * @throws LookupError if the name cannot be resolved.
 */
export async function lookupHost(hostname: string): Promise<readonly LookupAddress[]> {
  const family = isIP(hostname);
  if (family !== 0) return [{ address: hostname, family }];
  const name = hostname.replace(/\.$/, "").toLowerCase();
  if (name !== hostname.toLowerCase()) {
    const found = await inHostsFile(name);
    if (found.length > 0) return found;
  }
  try {
    return await queryResolver(hostname);
  } catch (cause) {
    if (name === "localhost") return loopback;
    throw new LookupError(hostname, cause);
  }
}

/** The `lookup` option for `node:net` and `node:tls` sockets. */
export const lookupForSocket: LookupFunction = (hostname, { all, family }, callback) => {
  lookupHost(hostname).then(
    (found) => {
      const fitting = found.filter((one) => one.family === family);
      const usable = fitting.length > 0 ? fitting : [...found];
      if (all) callback(null, usable);
      else callback(null, usable[0]!.address, usable[0]!.family);
    },
    (error: LookupError) => callback(error, []),
  );
};

const loopback: readonly LookupAddress[] = [
  { address: "127.0.0.1", family: 4 },
  { address: "::1", family: 6 },
];

interface BunDns {
  lookup(hostname: string, options: { backend: "c-ares" }): Promise<LookupAddress[]>;
}

/**
 * Bun's DNS API, used only on Linux. On other platforms, Bun's default resolver either does not use the
 * thread pool or is the only one that can resolve all names.
 */
const bunDns = process.platform === "linux" ? (globalThis as { Bun?: { dns: BunDns } }).Bun?.dns : undefined;

async function queryResolver(hostname: string): Promise<LookupAddress[]> {
  if (bunDns === undefined) return dns().lookup(hostname, { all: true });
  try {
    return await bunDns.lookup(hostname, { backend: "c-ares" });
  } catch (error) {
    // c-ares reads /etc/resolv.conf only once. Reload it, so that a retry uses the current servers.
    const servers = new (dns().Resolver)().getServers();
    if (servers.join() !== dns().getServers().join()) dns().setServers(servers);
    throw error;
  }
}

async function inHostsFile(name: string): Promise<LookupAddress[]> {
  const text = await readFile("/etc/hosts", "utf8").catch(() => "");
  const lines = text.split("\n").map((line) => line.replace(/#.*/, "").trim().toLowerCase().split(/\s+/));
  return lines
    .filter(([, ...names]) => names.some((other) => other.replace(/\.$/, "") === name))
    .map(([address = ""]) => ({ address, family: isIP(address) }))
    .filter(({ family }) => family !== 0);
}
