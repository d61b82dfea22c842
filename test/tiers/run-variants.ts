/** Runs the variants of suites in child processes, for the tier commands and for `npm run prove`. */
import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { type Counts, suiteCountsOf } from "../framework/counts.ts";
import { exec } from "../framework/exec.ts";
import { pack, packedEnvironment } from "../framework/npm-package.ts";
import { repository } from "../framework/paths.ts";
import { runOnSchedule } from "./schedule.ts";
import { takesBinary, type Variant, wordsOf } from "./variants.ts";

/** Only detects a hang. A suite may first build its tools. */
const variantMsMax = 3_600_000;

export interface RunSettings {
  readonly binary: string;
  readonly jitBinary: string;
  /** Receives one file per run, with the suite's output. */
  readonly logDir: string;
  /** Replaces the environment of the suites. */
  readonly env: NodeJS.ProcessEnv;
}

export interface Outcome {
  /** The suite's exit status, or -1 if a signal ended it. */
  readonly status: number;
  /** Wall-clock duration. */
  readonly seconds: number;
  /** The checks that the suite has reported, if it prints their number. */
  readonly counts: Counts | undefined;
  /** The path of the suite's output. */
  readonly log: string;
}

/** Runs each variant once, as its `schedule` says, and calls `onOutcome` when it has ended. */
export async function runVariants(
  variants: readonly Variant[],
  settings: RunSettings,
  onOutcome: (variant: Variant, outcome: Outcome) => void,
): Promise<void> {
  mkdirSync(settings.logDir, { recursive: true });

  const needsPackage = variants.some(({ usesPackage }) => usesPackage);
  if (needsPackage) await pack();
  const env = { ...settings.env, ...(needsPackage && packedEnvironment) };

  const run = async (variant: Variant) => onOutcome(variant, await runVariant(variant, { ...settings, env }));
  await runOnSchedule(variants, availableParallelism(), run);
}

async function runVariant(variant: Variant, settings: RunSettings): Promise<Outcome> {
  const binary = variant.subject === "JIT binary" ? settings.jitBinary : settings.binary;
  const server = takesBinary(variant) ? ["--server", binary] : [];
  const priority = variant.schedule === "background" ? ["nice", "-n", "19"] : [];
  const words = wordsOf(variant.suite, variant.args, variant.corruptsData ? "" : "--check-stores");
  const suite = [process.execPath, "test/suite.ts", ...words, ...server];
  const [command = "", ...args] = [...priority, ...suite];

  const startedMs = performance.now();
  const options = { cwd: repository, env: settings.env, timeoutMs: variantMsMax };
  const { status, stdout, stderr } = await exec(command, args, options);
  const seconds = Math.round((performance.now() - startedMs) / 1000);

  const log = join(settings.logDir, `${variant.name.replaceAll(/\W+/g, "-")}-${Date.now()}.log`);
  writeFileSync(log, stdout + stderr);
  return { status, seconds, counts: suiteCountsOf(stdout), log };
}

/** Describes a failed run for a person. */
export const failureOf = ({ status, seconds, log }: Outcome): string =>
  `exited with status ${status} after ${seconds} s; see ${log}`;
