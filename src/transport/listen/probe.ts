/** Checks that the listen ports are available before the server writes anything to disk. */
import { createServer } from "node:net";
import { bind } from "./bind.ts";
import { type ListenAddress, parseListenUrl } from "./listen-url.ts";

/**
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
