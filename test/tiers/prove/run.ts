/**
 * `npm run prove`: runs the compat, e2e and robustness tiers on a release candidate, and writes the report
 * beside its archives. An interrupted run continues where it stopped, also on another host, for as long as
 * the binaries are the same.
 */
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { hostTarget } from "../../../scripts/executable.ts";
import { releaseDir } from "../../../scripts/release/paths.ts";
import { targets } from "../../../scripts/release/targets.ts";
import { hasUncommittedChanges } from "../../../scripts/release/version.ts";
import { mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { Report } from "../../framework/report.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { failureOf, runVariants } from "../run-variants.ts";
import { phaseOf } from "../schedule.ts";
import { tierVariants, type Variant } from "../variants.ts";
import { unpackCandidate } from "./candidate.ts";
import { durationsText, readReport, releaseBlockers, writeReport } from "./report.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    retry: { type: "boolean", default: false },
    check: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) {
  console.log(`usage: npm run prove -- [options]
  --only REGEX    run only the variants of suites whose names match
  --retry         also run those that have failed, after their logs have shown a set-up error
  --check         run nothing; exit with status 1 unless every variant has passed on the binaries in dist/release`);
  process.exit(0);
}

function end(status: number, message: string): never {
  console.error(message);
  process.exit(status);
}

const platform = targets.find(({ bun }) => bun === hostTarget)?.name ?? hostTarget;
const { candidate, binaryPath, jitBinaryPath } = await unpackCandidate(releaseDir, platform, workDir()).catch(
  (error: Error) => end(2, error.message),
);
const proof = readReport(releaseDir, candidate);
const { results, phaseSeconds } = proof;
const variants = tierVariants();

/** Some suites run the binary as another user. */
function workDir(): string {
  const path = scratchDir("prove");
  chmodSync(path, 0o755);
  return path;
}

if (values.check) {
  const blockers = releaseBlockers(proof, variants);
  if (blockers.length > 0) end(1, blockers.join("\n"));
  process.exit(0);
}

const chosen = variants.filter(({ name }) => new RegExp(values.only).test(name));
if (chosen.length === 0) end(2, `--only: no variant matches "${values.only}"`);

const head = await mustExec("git", ["rev-parse", "--short=9", "HEAD"], { cwd: repository });
const commit = head.stdout.trim() + (hasUncommittedChanges() ? " with changes" : "");
const report = new Report();

/** A failure may be a violation that another seed would miss, so it is repeated only on request. */
function isDue({ name }: Variant): boolean {
  const result = results[name];
  return result === undefined || (values.retry && result.status !== 0);
}

for (const { name } of chosen.filter((variant) => !isDue(variant))) {
  if (results[name]!.status === 0) report.pass(name, "(earlier run)");
  else report.fail(name, "failed in an earlier run; --retry repeats it");
}

const settings = {
  binary: binaryPath,
  jitBinary: jitBinaryPath,
  logDir: join(repository, ".scratch", "prove"),
  env: { ...process.env, ETCLITE_REQUIRE_TOOLS: "1" },
};
let lastOutcomeMs = performance.now();
await runVariants(chosen.filter(isDue), settings, (variant, outcome) => {
  const { name } = variant;
  const { status, counts, seconds } = outcome;
  const date = new Date().toISOString().slice(0, 10);
  const failures = (results[name]?.failures ?? 0) + (status === 0 ? 0 : 1);
  results[name] = { status, counts, date, commit, failures, seconds };

  // Phases do not overlap, so the time since the last outcome belongs to this variant's.
  const phase = phaseOf(variant);
  const nowMs = performance.now();
  phaseSeconds[phase] = (phaseSeconds[phase] ?? 0) + (nowMs - lastOutcomeMs) / 1000;
  lastOutcomeMs = nowMs;
  writeReport(releaseDir, proof, variants);

  if (status === 0) report.pass(name, `(${seconds} s)`);
  else report.fail(name, failureOf(outcome));
});
console.log(`\n${durationsText(proof, variants)}`);
report.finish();
