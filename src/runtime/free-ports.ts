/** Finds free ports on the loopback interface. */
import { type AddressInfo, createServer, type Server } from "node:net";

/**
 * Returns each requested port if it is free, otherwise any free port (as for 0). The ports are not reserved:
 * another process may bind one afterwards.
 */
export async function freePorts(wanted: readonly number[]): Promise<number[]> {
  const servers: Server[] = [];
  try {
    for (const port of wanted) servers.push((await listen(port)) ?? (await listen(0))!);
    return servers.map((server) => (server.address() as AddressInfo).port);
  } finally {
    // The ports stay bound until here, so that none is returned twice.
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}

/** Resolves to undefined if the port is unavailable. */
function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => {
      if (port !== 0 && (error.code === "EADDRINUSE" || error.code === "EACCES")) resolve(undefined);
      else reject(error);
    });
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}
