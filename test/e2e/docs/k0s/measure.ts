/** The figures that the suite prints. They depend on the host's load, so it is printed beside them. */
import { loadavg } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import type { Host } from "../../../framework/hosts/host.ts";
import { type Metadata, write } from "./api.ts";

export function printFigure(text: string): void {
  console.log(`     ${text} (load average ${loadavg()[0]!.toFixed(1)})`);
}

/** Prints the resident memory of the controller's etcd, and the sum over all of its k0s processes. */
export async function printMemory(host: Host, program: "etcd" | "etclite"): Promise<void> {
  const residentMiB = async (pattern: string) => {
    const sizesKiB = await host.must(`ps -o rss= -p $(pgrep -d, '${pattern}')`);
    const sumKiB = sizesKiB.split("\n").reduce((sum, size) => sum + Number(size), 0);
    return Math.round(sumKiB / 1024);
  };

  const own = await residentMiB("^etcd$");
  const total = await residentMiB("^(etcd|k0s|kube-)");
  printFigure(`${host.name}: RSS of ${program} ${own} MiB, of the controller ${total} MiB`);
}

export interface Failover {
  /** From the start of the failure to the first acknowledged write. Undefined if there was none. */
  readonly elapsedMs: number | undefined;
  readonly written: readonly Metadata[];
}

/**
 * Switches `failing` off, and then starts a write through `survivor` every 100 ms, until one succeeds or
 * `limitMs` has passed. The writes overlap, so that one which waits for the dead leader delays no other.
 */
export async function failOver(failing: Host, survivor: Host, limitMs: number): Promise<Failover> {
  const startMs = performance.now();
  await failing.switchOff();

  let elapsedMs: number | undefined;
  const written: Metadata[] = [];
  const attempt = async () => {
    written.push(await write(survivor));
    elapsedMs ??= performance.now() - startMs;
  };

  const attempts: Promise<void>[] = [];
  while (elapsedMs === undefined && performance.now() - startMs < limitMs) {
    attempts.push(attempt().catch(() => {}));
    await sleep(100);
  }
  await Promise.all(attempts);
  return { elapsedMs, written };
}
