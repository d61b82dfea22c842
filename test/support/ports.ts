/**
 * Allocates ports for servers under test, below the ephemeral range. A client that redials a dead server on
 * an ephemeral port can connect to itself and hang.
 */
import { createSocket } from "node:dgram";
import { createServer } from "node:net";

/** `ETCLITE_TEST_PORTS=38000-38199` restricts a run to that range. */
const [first, last] = (process.env["ETCLITE_TEST_PORTS"] ?? "21000-29999").split("-").map(Number) as [
  number,
  number,
];
const size = last - first + 1;
let next = process.pid % size;

/**
 * Returns a free port on 127.0.0.1. No other process that uses this module gets the same port until this
 * process exits.
 */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < size; attempt++) {
    const port = first + (next++ % size);
    if ((await isFree(port)) && (await claim(port))) return port;
  }
  throw new Error(`no free port in ${first}-${last}`);
}

/**
 * Reserves a TCP port by binding the UDP port with the same number. Test files run in parallel processes, and
 * a server binds its port some time after the port was chosen.
 */
function claim(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const mark = createSocket("udp4");
    mark.once("error", () => resolve(false));
    mark.bind({ port, address: "127.0.0.1", exclusive: true }, () => {
      mark.unref();
      resolve(true);
    });
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => server.close(() => resolve(true)));
  });
}
