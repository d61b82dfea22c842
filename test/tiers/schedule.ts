/** Decides which variants of suites share the host. `schedule` in variants.ts describes the order. */
import type { Variant } from "./variants.ts";

/** The phases of a run, in order. Each starts when the one before has ended. */
export const phases = ["exclusive", "alone and background", "shared"] as const;
export type Phase = (typeof phases)[number];

export function phaseOf({ schedule }: Variant): Phase {
  if (schedule === "exclusive") return "exclusive";
  if (schedule === "alone" || schedule === "background") return "alone and background";
  return "shared";
}

/** Calls `run` once for each variant that belongs to a tier, and resolves when all calls have. */
export async function runOnSchedule(
  variants: readonly Variant[],
  coreCount: number,
  run: (variant: Variant) => Promise<void>,
): Promise<void> {
  const scheduled = (schedule: Variant["schedule"]) =>
    variants.filter((variant) => variant.schedule === schedule);

  // Workers that have the same iterator each take their next variant from it.
  const work = async (queue: Iterable<Variant>, workerCount = 1) => {
    const worker = async () => {
      for (const variant of queue) await run(variant);
    };
    await Promise.all(Array.from({ length: workerCount }, worker));
  };

  await work(scheduled("exclusive"));

  // Beside several suites, a background variant would get so little CPU time that it would seem to hang.
  const background = scheduled("background").values();
  const aloneThenBackground = async () => {
    await work(scheduled("alone"));
    await work(background, coreCount - 1);
  };
  await Promise.all([aloneThenBackground(), work(background)]);

  // Most suites spend much of their time waiting for elections and timeouts.
  await work([...scheduled("long"), ...scheduled(undefined)].values(), 2 * coreCount);
}
