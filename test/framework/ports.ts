/**
 * Allocates ports for servers under test, below the ephemeral range. A client that redials a dead server on
 * an ephemeral port can connect to itself, or to the server of another test.
 */
import { FreePorts } from "../../src/runtime/net/free-ports.ts";

/** `ETCLITE_TEST_PORTS=38000-38199` restricts a run to that range. */
const [first, last] = (process.env["ETCLITE_TEST_PORTS"] ?? "21000-29999").split("-").map(Number);
const ports = new FreePorts(first, last);

/** Returns a free port on 127.0.0.1. No other test gets the same port until this process exits. */
export const freePort = (): Promise<number> => ports.take();

/** Returns a free port whose successor is free too. */
export async function freePortPair(): Promise<number> {
  for (;;) {
    const port = await ports.take();
    if ((await ports.take(port + 1)) === port + 1) return port;
  }
}
