/** Decides which variants of suites share the host. `schedule` in variants.ts describes the order. */
import type { Variant } from "./variants.ts";

/** Calls `run` once for each variant that belongs to a tier, and resolves when all calls have. */
export async function runOnSchedule(
  variants: readonly Variant[],
  coreCount: number,
  run: (variant: Variant) => Promise<void>,
): Promise<void> {
  const scheduled = (schedule: Variant["schedule"]) =>
    variants.filter((variant) => variant.schedule === schedule);

  const runQueue = async (queued: readonly Variant[], workerCount: number) => {
    // All workers take their next variant from this iterator.
    const queue = queued.values();
    const work = async () => {
      for (const variant of queue) await run(variant);
    };
    await Promise.all(Array.from({ length: workerCount }, work));
  };

  await runQueue(scheduled("exclusive"), 1);

  // Beside several suites, a background variant would get so little CPU time that it would seem to hang.
  await Promise.all([runQueue(scheduled("alone"), 1), runQueue(scheduled("background"), 1)]);

  // Most suites spend much of their time waiting for elections and timeouts.
  await runQueue([...scheduled("long"), ...scheduled(undefined)], 2 * coreCount);
}
