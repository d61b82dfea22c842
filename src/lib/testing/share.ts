/** Randomized tests run in full on Bun. Deno and Node run a third, which exercises the same runtime APIs. */
const isBun = "bun" in process.versions;

/** Returns the seeds, or other inputs, for this runtime. Deno and Node get different ones. */
export function shareOf<Seed>(seeds: readonly Seed[]): readonly Seed[] {
  if (isBun || seeds.length < 3) return seeds;
  const third = "deno" in process.versions ? 0 : 1;
  return seeds.filter((_, at) => at % 3 === third);
}

/** Returns how many of `count` random trials this runtime runs. */
export const trialsOf = (count: number): number => (isBun ? count : Math.ceil(count / 3));
