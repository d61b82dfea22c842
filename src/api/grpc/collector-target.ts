/** Translates the collector's address, which etcd passes to grpc-go, into the same target for grpc-js. */
import { percentDecoded } from "../../lib/etcd-url.ts";

/** The schemes that grpc-go resolves, an optional authority, and the rest. */
const targetPattern = /^(dns|passthrough|unix|unix-abstract):(?:\/\/([^/]*))?(.*)$/i;

/**
 * grpc-js lacks the schemes `passthrough` and `unix-abstract`, takes no address without a host, and would
 * read a host named `ipv4` as a scheme.
 * @see grpc-go's `initParsedTargetAndResolverBuilder`, and its resolvers `dns` and `unix`.
 */
export function collectorTarget(address: string): string {
  const [, scheme = "dns", authority = "", rest = address] = targetPattern.exec(address) ?? [];
  const path = rest.startsWith("/") ? percentDecoded(rest) : rest;

  switch (scheme.toLowerCase()) {
    case "unix":
      // grpc-go rejects an authority, as in `unix://run/otel.sock`, and grpc-js would drop it.
      return `unix:${authority}${path}`;
    case "unix-abstract":
      return `unix:\0${path}`;
    default: {
      const endpoint = path.replace(/^\//, "");
      const hasHost = !/^:\d+$/.test(endpoint);
      return `dns://${authority}/${hasHost ? "" : "localhost"}${endpoint}`;
    }
  }
}
