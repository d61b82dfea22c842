/**
 * Measures ranges and counts on a large store under concurrent writes, RangeStream, and Kubernetes-style
 * creates.
 */
import { mustExec } from "../test/framework/exec.ts";
import type { ServerProcess } from "../test/framework/server-process.ts";
import type { Context, Subject } from "./context.ts";

interface ReadsResult {
  readonly readsPerSecond: number;
  readonly keysPerSecond: number;
}

/** Requires a server that has been populated by `load fill`. */
export async function reads(
  context: Context,
  subject: Subject,
  { clientPort }: ServerProcess,
  load: string,
): Promise<void> {
  const { results, keys, rounds } = context;
  const run = async <T>(command: string, ...extra: readonly string[]): Promise<T> => {
    const { stdout } = await mustExec(load, [command, "-endpoint", `127.0.0.1:${clientPort}`, ...extra], {
      timeoutMs: 600_000,
    });
    return JSON.parse(stdout) as T;
  };
  const add = (title: string, unit: string, value: number, ratioMin: number) =>
    results.add({ title, unit, goal: { ratioMin } }, subject.name, value);
  const store = ["-keys", String(keys)];
  for (let round = 1; round <= rounds; round++) {
    // Each round uses a new seed, so that it reads different ranges.
    const options = [...store, "-seed", String(round)];
    for (const [rows, callers] of [
      [20_000, 4],
      [1_000, 10],
    ] as const) {
      const load = ["-rows", String(rows), "-callers", String(callers)];
      const { keysPerSecond } = await run<ReadsResult>("reads", ...options, ...load);
      add(`ranges of ${rows.toLocaleString("en")} keys, ${callers} clients`, "keys/s", keysPerSecond, 2);
    }
    const { readsPerSecond } = await run<ReadsResult>("reads", ...options, "-rows", "20000", "-count");
    add("counts of 20,000 keys, 10 clients", "counts/s", readsPerSecond, 10);
    const prefix = `/registry/round-${round}/`;
    const { createsPerSecond } = await run<{ createsPerSecond: number }>("creates", "-prefix", prefix);
    add("Kubernetes-style creates, 100 clients", "creates/s", createsPerSecond, 2);
  }
  const stream = await run<{ keysPerSecond: number[] }>("stream", ...store, "-rounds", String(rounds));
  const title = `RangeStream of ${keys.toLocaleString("en")} keys`;
  for (const keysPerSecond of stream.keysPerSecond) add(title, "keys/s", keysPerSecond, 1);
}
