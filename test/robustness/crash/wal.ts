/**
 * WAL crash tests that take too long for the unit tests: `bun test/robustness/crash/wal.ts [seed] [runs]
 * [kills]`. Each run simulates a power failure at every second disk operation. Each kill sends SIGKILL to a
 * real process. On the first violation, prints the seed and exits with status 1.
 */
import { crashTrial } from "../../../src/storage/wal/testing/crash-trial.ts";
import { killTrials } from "./wal-kill.ts";

const [seed = 1, runs = 40, kills = 30] = process.argv.slice(2).map(Number);
let crashes = 0;
for (let run = 0; run < runs; run++) {
  // In every other run, the disk is intermittently full.
  const trial = {
    seed: seed + run,
    batches: 60,
    step: 2,
    losses: 2,
    diskFullProbability: run % 2 === 0 ? 0 : 0.2,
  };
  crashes += (await crashTrial(trial)).crashes;
}
console.log(
  `${crashes} power failures in ${runs} runs (seeds ${seed} to ${seed + runs - 1}): no acknowledged entry lost`,
);
const { entries, repaired } = await killTrials(seed, kills);
console.log(`killed ${kills} times: all ${entries} entries recovered; ${repaired} torn tails repaired`);
