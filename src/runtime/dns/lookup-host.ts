/**
 * Name resolution for all outgoing connections, certificate checks and URL comparisons. No result is kept,
 * because a container that restarts has a new address under its old name.
 *
 * Like etcd, this uses a stub resolver on Linux, and elsewhere the system's resolver, which alone knows that
 * system's configuration.
 */
import type { LookupAddress } from "node:dns";
import { isIP, type LookupFunction } from "node:net";
import { dns } from "../lazy-builtins.ts";
import { LookupError } from "./lookup-error.ts";
import { StubResolver } from "./stub-resolver.ts";

export type NameResolver = Pick<StubResolver, "addressesOf" | "namesOf" | "servicesOf">;

const asLookupError = (name: string) => (cause: unknown) => Promise.reject(new LookupError(name, cause));

/** Each query has its own `Resolver`, because the default one keeps responses. */
const platformResolver: NameResolver = {
  async addressesOf(name) {
    // Not every system defines the fully qualified form.
    const host = name.replace(/^localhost\.$/i, "localhost");
    const found = await dns().lookup(host, { all: true }).catch(asLookupError(name));
    return found.map(({ address }) => address);
  },
  namesOf: (address) => new (dns().Resolver)().reverse(address).catch(asLookupError(address)),
  async servicesOf(name) {
    const records = await new (dns().Resolver)().resolveSrv(name).catch(asLookupError(name));
    return records.map(({ name: target, ...record }) => ({ target, ...record }));
  },
};

export const nameResolver: NameResolver =
  process.platform === "linux" ? new StubResolver() : platformResolver;

/**
 * Resolves a host name to its addresses, IPv4 first. An IP address resolves to itself.
 * @throws LookupError if the name cannot be resolved.
 */
export async function lookupHost(hostname: string): Promise<readonly LookupAddress[]> {
  const addresses = isIP(hostname) === 0 ? await nameResolver.addressesOf(hostname) : [hostname];
  return [...new Set(addresses)]
    .map((address) => ({ address, family: isIP(address) }))
    .sort((a, b) => a.family - b.family);
}

const lookupForSocket: LookupFunction = (hostname, { all, family }, callback) => {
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

/**
 * Options for a socket that the runtime connects by name, such as that of `node:http`. The runtime abandons
 * an address when it tries the next one, by default after 250 ms, which a slow link needs for the handshake.
 * Prefer `dialHost`, which abandons none.
 */
export const socketLookup = { lookup: lookupForSocket, autoSelectFamilyAttemptTimeout: 2_000 } as const;
