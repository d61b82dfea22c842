import { parseEtcdUrl } from "../../lib/etcd-url.ts";

/** A parsed etcd listen URL. */
export interface ListenAddress {
  readonly secure: boolean;
  /** A TCP address or the path of a unix socket. */
  readonly target:
    | { readonly kind: "tcp"; readonly host: string; readonly port: number }
    | { readonly kind: "unix"; readonly path: string };
  /** URLs with the same key share a socket (etcd can serve http and https on one port). */
  readonly key: string;
}

/**
 * Parses `http://host:port`, `https://host:port`, `unix://path` or `unixs://path`.
 * @throws Error if the URL is invalid, with etcd's message where it has one.
 */
export function parseListenUrl(url: string): ListenAddress {
  const { scheme, hostname, port, socketPath } = parseEtcdUrl(url);
  const secure = scheme === "https" || scheme === "unixs";
  if (scheme === "unix" || scheme === "unixs") {
    if (socketPath === "") throw new Error(`URL has no socket path: ${url}`);
    return { secure, target: { kind: "unix", path: socketPath }, key: `unix:${socketPath}` };
  }
  return { secure, target: { kind: "tcp", host: hostname, port }, key: `tcp:${hostname}:${port}` };
}
