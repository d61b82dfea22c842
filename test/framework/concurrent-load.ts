/** Load that makes a server pause and resume its sockets, which depends on the runtime. */
import assert from "node:assert/strict";
import { GrpcClient } from "./grpc-client.ts";
import { TestClient } from "./test-client.ts";

const [connections, callsPerBurst, bursts] = [8, 200, 4];

/** Detects a hang. The time that a burst takes depends on the host. */
export const loadTimeoutMs = 300_000;
/** The server's timeout for a request follows from the election timeout, which this sets to its maximum. */
export const longTimeoutFlags = ["--election-timeout=50000"];

/**
 * Sends bursts of puts on several connections, and asserts that each put completes with a revision of its
 * own.
 */
export async function runConcurrentLoad(port: number): Promise<void> {
  const revisions = new Set<number>();
  const load = async () => {
    const client = new TestClient(new GrpcClient(`http://127.0.0.1:${port}`));
    const put = async (_: unknown, at: number) =>
      revisions.add(await client.put(`load/${at}`, "v".repeat(100), { timeoutMs: loadTimeoutMs }));
    try {
      for (let burst = 0; burst < bursts; burst++)
        await Promise.all(Array.from({ length: callsPerBurst }, put));
    } finally {
      client.close();
    }
  };
  await Promise.all(Array.from({ length: connections }, load));
  assert.equal(revisions.size, connections * callsPerBurst * bursts);
}
