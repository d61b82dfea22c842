/**
 * Checks watchers against the model's complete history. Reproduce a failure with `WATCH_SEED=… WATCH_RUNS=1`.
 */
import { describe, it } from "node:test";
import { shareOf } from "../../../lib/testing/share.ts";
import { backendsUnderTest } from "../testing/backends.ts";
import { WatchRun } from "../testing/watch-run.ts";

const firstSeed = Number(process.env["WATCH_SEED"] ?? 1);
const runs = Number(process.env["WATCH_RUNS"] ?? 12);
const stepsPerRun = Number(process.env["WATCH_STEPS"] ?? 300);

for (const [name, createBackend] of Object.entries(backendsUnderTest)) {
  describe(`watchers on the ${name} backend receive exactly the model's events`, () => {
    for (const seed of shareOf(Array.from({ length: runs }, (_, at) => firstSeed + at))) {
      it(`seed ${seed}`, async () => {
        const { backend, dispose } = await createBackend();
        await new WatchRun(seed, backend).run(stepsPerRun);
        await dispose();
      });
    }
  });
}
