import { exec } from "../../support/exec.ts";
import type { Trial } from "../crash/kill-trials.ts";
import { WrongDataError } from "../crash/model.ts";
import type { Journal } from "../crash/workload.ts";

/** How much longer than it should a lease may live. That is for the suite `crash` to judge; here members start over and over. */
const leaseToleranceMs = 120_000;

/** Holds a member that has just started against all that is known. Throws at the first thing that is wrong. */
export async function checkData(trial: Trial, journal: Journal): Promise<void> {
  trial.leases.restarted(performance.now());
  trial.leases.stalled(leaseToleranceMs);
  await trial.checkWithoutRestart(journal);
}

/** Throws unless `utl check` finds no damage in a data folder, or refuses to look at it for a reason that is `allowed`. */
export async function checkDir(program: string, dataDir: string, allowed?: RegExp): Promise<void> {
  const { status, stdout, stderr } = await exec(program, ["utl", "check", "--data-dir", dataDir]);
  if (status !== 0 && !allowed?.test(stderr))
    throw new WrongDataError(`utl check of ${dataDir}: ${stdout}${stderr}`);
}
