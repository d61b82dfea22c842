import { lstat, unlink } from "node:fs/promises";
import { createServer, isIP, type Server } from "node:net";
import { errnoMessage } from "../../lib/errno-message.ts";
import { lookupHost } from "../../runtime/dns/lookup-host.ts";
import { applyBacklog, backlog } from "../../runtime/net/tcp-options.ts";
import { type ListenAddress, parseListenUrl } from "./listen-url.ts";

/** Binds `server` to `target` and starts listening. Rejects with the system error, such as EADDRINUSE. */
export async function bind(
  server: Server,
  target: ListenAddress["target"],
  reusePort: boolean,
): Promise<void> {
  if (target.kind === "unix") {
    await removeStaleSocket(target.path);
    await listen(server, { path: target.path, backlog });
    return;
  }
  const { port } = target;
  const shared = { port, backlog, ...(reusePort && { reusePort }) };
  if (isWildcard(target.host)) {
    // As in Go, the wildcard address of either family binds both IPv4 and IPv6 if the system supports both.
    try {
      await listen(server, { ...shared, host: "::" });
      return;
    } catch (cause) {
      const code = (cause as { code?: unknown }).code;
      if (code !== "EAFNOSUPPORT" && code !== "EADDRNOTAVAIL" && code !== "EINVAL") throw cause;
    }
    await listen(server, { ...shared, host: "0.0.0.0" });
    return;
  }
  await listen(server, { ...shared, host: await resolve(target.host) });
}

function isWildcard(host: string): boolean {
  return host === "" || host === "0.0.0.0" || host === "::";
}

/** Resolves a listen host name, preferring IPv4 as Go does. */
async function resolve(host: string): Promise<string> {
  if (isIP(host) !== 0) return host;
  const found = await lookupHost(host);
  return (found.find(({ family }) => family === 4) ?? found[0]!).address;
}

/**
 * Removes a socket file left by a killed server, which would make the bind fail. Other file types are not
 * touched.
 */
async function removeStaleSocket(path: string): Promise<void> {
  const stat = await lstat(path).catch(() => undefined);
  if (stat?.isSocket()) await unlink(path);
}

type BindOptions = { readonly backlog: number } & (
  | { readonly path: string }
  | { readonly port: number; readonly host: string; readonly reusePort?: boolean }
);

/**
 * Rewords an error in Go's format, which operators search for: "listen tcp 127.0.0.1:2379: bind: address
 * already in use". Preserves `code`.
 */
function toGoError(cause: Error, options: BindOptions): Error {
  const { code } = cause as NodeJS.ErrnoException;
  if (code === undefined) return cause;
  const address = "path" in options ? `unix ${options.path}` : `tcp ${hostAndPort(options)}`;
  return Object.assign(new Error(`listen ${address}: bind: ${errnoMessage(cause)}`, { cause }), { code });
}

const hostAndPort = ({ host, port }: { readonly host: string; readonly port: number }): string =>
  `${host.includes(":") ? `[${host}]` : host}:${port}`;

function listen(server: Server, options: BindOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    const onError = (cause: Error): void => {
      server.removeListener("listening", onListening);
      reject(toGoError(cause, options));
    };
    const onListening = (): void => {
      server.removeListener("error", onError);
      applyBacklog(server);
      resolve();
    };
    server.once("error", onError);
    server.once("listening", onListening);
    // Otherwise, a process that has inherited NODE_UNIQUE_ID waits for a cluster primary to bind for it.
    server.listen({ ...options, exclusive: true });
  });
}

/**
 * Checks that the listen ports are available before the server writes anything to disk.
 * Rejects with the system error for the first address that cannot be bound. Unix sockets and port 0 are
 * skipped.
 */
export async function probeListen(urls: readonly string[], reusePort: boolean): Promise<void> {
  const addresses = new Map<string, ListenAddress>();
  for (const address of urls.map(parseListenUrl)) addresses.set(address.key, address);
  await Promise.all(
    [...addresses.values()].map(async ({ target }) => {
      if (target.kind === "unix" || target.port === 0) return;
      // A client that connects during the probe is dropped, just as it would have failed to connect before
      // it.
      const server = createServer((socket) => socket.destroy());
      await bind(server, target, reusePort);
      await new Promise((resolve) => server.close(resolve));
    }),
  );
}
