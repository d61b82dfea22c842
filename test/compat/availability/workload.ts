/**
 * What a client process does. Its first argument has the `WorkloadSettings` as JSON. Each line of standard
 * input is a key, for which it starts a client that holds the lock `KEY/lock`, watches the key, and puts and
 * gets it. The line `stop` ends the calls, but not the watches and locks. Each line of standard output is an
 * `Observation`.
 */
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { SeenKey } from "../../framework/linearizability/history.ts";

export interface WorkloadSettings {
  readonly endpoints: readonly string[];
  /** The time between the starts of a client's calls. A call that hangs does not delay the next one. */
  readonly intervalMs: number;
  readonly timeoutMs: number;
  readonly ttlSeconds: number;
  /**
   * Whether each client of clientv3 also waits for a lock and in an election, until `stop`. The other
   * libraries ignore this.
   */
  readonly hasWaiters: boolean;
}

export interface Call {
  readonly kind: "put" | "get" | "lock";
  readonly startMs: number;
  /** The value of a put, which is unique for its key. */
  readonly value?: string;
  seen?: SeenKey;
  error?: string;
}

type Outcome =
  | Call
  | { readonly kind: "event"; readonly revision: number }
  /** The library has reported the loss of the lock. */
  | { readonly kind: "lost" }
  /** A wait for a lock or in an election has failed, or has outlasted the holder. */
  | { readonly kind: "failed wait"; readonly error: string }
  /** The client's last call has completed. */
  | { readonly kind: "done" };

export type Observation = Outcome & { readonly key: string; readonly endMs: number };

/** One client of a library. An implementation adds no retries of its own. */
export interface WorkloadClient {
  put(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<SeenKey | undefined>;
  lock(name: string, onLost: () => void): Promise<unknown>;
  /** Watches from revision 1. */
  watch(key: string, onEvent: (revision: number) => void): Promise<unknown>;
}

/** Returns the Unix time, but never jumps. */
export const nowMs = (): number => performance.timeOrigin + performance.now();

/** Exits the process at the end of standard input. */
export async function runWorkload(
  connect: (settings: WorkloadSettings) => Promise<WorkloadClient>,
): Promise<never> {
  const settings = JSON.parse(process.argv[2]!) as WorkloadSettings;
  const stop = new AbortController();

  for await (const line of createInterface({ input: process.stdin })) {
    if (line === "stop") stop.abort();
    // An unhandled rejection ends the process, which fails the trial.
    else void connect(settings).then((client) => runClient(client, line, settings.intervalMs, stop.signal));
  }
  process.exit(0);
}

async function runClient(
  client: WorkloadClient,
  key: string,
  intervalMs: number,
  stop: AbortSignal,
): Promise<void> {
  const report = (outcome: Outcome) => console.log(JSON.stringify({ ...outcome, key, endMs: nowMs() }));

  async function observe(request: Omit<Call, "startMs">, send: (call: Call) => Promise<unknown>) {
    const call: Call = { ...request, startMs: nowMs() };
    try {
      await send(call);
    } catch (error) {
      call.error = String(error);
    }
    report(call);
  }

  async function get(call: Call) {
    const found = await client.get(key);
    if (found) call.seen = { value: found.value, version: found.version };
  }

  // A watch that fails is counted by the events that it misses.
  client.watch(key, (revision) => report({ kind: "event", revision })).catch(console.error);
  const onLost = () => report({ kind: "lost" });
  const calls = [observe({ kind: "lock" }, () => client.lock(`${key}/lock`, onLost))];

  for (let count = 0; !stop.aborted; count++) {
    const value = String(count);
    // If puts and gets alternated, round robin with retries would send only the gets to a sick member.
    if (count % 4 < 2) calls.push(observe({ kind: "put", value }, () => client.put(key, value)));
    else calls.push(observe({ kind: "get" }, get));
    await sleep(intervalMs);
  }

  await Promise.all(calls);
  report({ kind: "done" });
}
