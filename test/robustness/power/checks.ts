import { exec } from "../../framework/exec.ts";
import type { Trial } from "../crash/kill-trials.ts";
import { WrongDataError } from "../crash/model.ts";
import type { Journal } from "../crash/workload.ts";

/**
 * How far a lease may outlive its TTL. The `crash` suite checks that bound; here members restart too often
 * for it to hold.
 */
const leaseToleranceMs = 120_000;

/** Verifies a restarted member against the model. Throws on the first violation. */
export async function checkData(trial: Trial, journal: Journal): Promise<void> {
  trial.leases.restarted();
  trial.leases.stalled(leaseToleranceMs);
  await trial.checkWithoutRestart(journal);
}

/**
 * Runs `utl check` on a data directory.
 * @throws WrongDataError if the check fails with an error that does not match `allowed`.
 */
export async function checkDir(binary: string, dataDir: string, allowed?: RegExp): Promise<void> {
  const { status, stdout, stderr } = await exec(binary, ["utl", "check", "--data-dir", dataDir]);
  if (status !== 0 && !allowed?.test(stderr))
    throw new WrongDataError(`utl check of ${dataDir}: ${stdout}${stderr}`);
}
