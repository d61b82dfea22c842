/** Looks up SRV records, using the system's DNS servers or the given ones. */
import { dns } from "./lazy-builtins.ts";
import { LookupError } from "./lookup-host.ts";

export interface SrvRecord {
  /** A fully qualified hostname with a trailing dot, so that search domains do not apply. */
  readonly name: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

/**
 * Returns the SRV records of `name` in order of priority.
 * @throws LookupError with Go's message.
 */
export async function lookupSrv(name: string, servers?: readonly string[]): Promise<SrvRecord[]> {
  const resolver = new (dns().Resolver)();
  if (servers !== undefined) resolver.setServers([...servers]);
  try {
    const records = await resolver.resolveSrv(name);
    return records
      .map(({ name: host, port, priority, weight }) => ({
        name: host.replace(/\.?$/, "."),
        port,
        priority,
        weight,
      }))
      .sort((a, b) => a.priority - b.priority || b.weight - a.weight);
  } catch (cause) {
    throw new LookupError(name, cause);
  }
}
