/** Looks up SRV records. */
import { type NameResolver, nameResolver } from "./lookup-host.ts";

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
export async function lookupSrv(name: string, resolver: NameResolver = nameResolver): Promise<SrvRecord[]> {
  const records = await resolver.servicesOf(name);
  return records
    .map(({ target, port, priority = 0, weight = 0 }) => ({
      name: target.replace(/\.?$/, "."),
      port,
      priority,
      weight,
    }))
    .sort((a, b) => a.priority - b.priority || b.weight - a.weight);
}
