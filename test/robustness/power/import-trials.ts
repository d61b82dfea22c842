/** Injects power failures before, during and after the import of an etcd data directory. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { tool } from "../../framework/tools.ts";
import { compare } from "../crash/corruption-trials.ts";
import { Trial } from "../crash/kill-trials.ts";
import { WrongDataError } from "../crash/model.ts";
import { firstStarts } from "./first-starts.ts";
import type { TrialOptions } from "./trial-options.ts";

export async function importTrials(options: TrialOptions): Promise<string> {
  const { dataDir, model } = await killedEtcd(options);
  return firstStarts(options, {
    from: dataDir,
    check: async (api) => {
      const outcome = await compare(api, model);
      if (outcome.kind !== "right")
        throw new WrongDataError(`unexpected server state: ${JSON.stringify(outcome)}`);
    },
  });
}

/** Returns the data directory and model of an etcd that was killed after some load. */
async function killedEtcd({ dir, random, workers }: TrialOptions) {
  const trialDir = join(dir, "etcd");
  mkdirSync(trialDir, { recursive: true });
  const binary = await tool("etcd");
  const flags = ["--snapshot-count=500"];
  const trial = new Trial({
    binary,
    dir: trialDir,
    random,
    workers,
    flags,
    kills: 0,
  });
  const server = await trial.start(false);
  await trial.checkWithoutRestart(await trial.load(1_500));
  await server.kill();
  return { dataDir: server.dataDir, model: trial.model };
}
