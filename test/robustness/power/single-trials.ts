/** Injects repeated power failures into a single member under load. */
import { mkdirSync } from "node:fs";
import { ServerProcess } from "../../framework/server-process.ts";
import { Trial } from "../crash/kill-trials.ts";
import { checkData, checkDir } from "./checks.ts";
import { fillSegment, fillUntilExit } from "./fill-log.ts";
import { createLossStats, formatLossStats, PowerDisk } from "./power-disk.ts";
import type { TrialOptions } from "./trial-options.ts";

export interface SingleOptions extends TrialOptions {
  readonly flags: readonly string[];
  /** Maximum time that the workload runs before a power failure. */
  readonly loadMs: number;
  /** Makes most power failures coincide with a WAL segment rollover. */
  readonly fillsLog?: boolean;
}

/** Returns a one-line summary. Throws on the first violation. */
export async function singleTrials(options: SingleOptions): Promise<string> {
  const { binary, dir, random, flags, loadMs, fillsLog = false } = options;
  mkdirSync(dir, { recursive: true });
  const lossStats = createLossStats();
  const disk = new PowerDisk({ ...options, lossStats });
  const trial = new Trial({ ...options, kills: 0 });
  let whileStarting = 0;
  try {
    await disk.on();
    await trial.start(false);
    while (disk.losses < options.losses) {
      if (fillsLog) await fillSegment(trial.server!);
      const journal = await trial.load(random.below(loadMs), (server) => {
        if (fillsLog) void fillUntilExit(server);
        const point = { changes: random.below(100), ms: 300 };
        return random.chance(0.25) ? disk.killOnly(server, point) : disk.cutPower(server, point);
      });
      if (!disk.isOn) await checkDir(binary, disk.left);
      while (random.chance(0.25)) {
        await disk.on();
        const { clientPort, peerPort } = trial.server!;
        const early = await ServerProcess.start({ binary, dir, flags, clientPort, peerPort });
        await disk.cutPower(early, { changes: random.below(60), ms: 2_000 });
        whileStarting++;
        await checkDir(binary, disk.left);
      }
      await disk.on();
      await trial.start(false);
      await checkData(trial, journal);
    }
    await trial.server?.stop();
  } finally {
    await trial.server?.kill();
    await disk.off();
  }
  const { acknowledged, openDone, revision } = trial.totals;
  return (
    `${disk.losses} power failures, ${whileStarting} of them while starting; ${acknowledged} operations acknowledged, ` +
    `${openDone} indeterminate ones applied, revision ${revision}; ${formatLossStats(lossStats)}`
  );
}
