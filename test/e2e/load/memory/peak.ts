/** Samples the anonymous memory of servers. */
import type { ServerProcess } from "../../../framework/server-process.ts";

export const MiB = 1024 * 1024;

/** Runs a workload, and resolves to the highest anonymous memory of any server in the meantime, in bytes. */
export async function peakDuring(
  servers: readonly ServerProcess[],
  run: () => Promise<unknown>,
): Promise<number> {
  let peakBytes = 0;
  const sample = () => {
    const running = servers.filter(({ exit }) => !exit);
    peakBytes = Math.max(peakBytes, ...running.map(anonymousBytes));
  };

  const timer = setInterval(sample, 5);
  await run().finally(() => clearInterval(timer));
  sample();
  return peakBytes;
}

/**
 * Returns NaN, which fails every comparison, for a process that has died. Throwing in the timer would abort
 * the suite.
 */
function anonymousBytes(server: ServerProcess): number {
  try {
    return server.anonymousBytes();
  } catch {
    return Number.NaN;
  }
}
