/**
 * `npm run prove`: tests each guarantee on a release candidate, and writes the report beside its archives. An interrupted run continues
 * where it stopped, also on another host, for as long as the binaries are the same.
 */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { hostTarget } from "../../../scripts/executable.ts";
import { releaseDir } from "../../../scripts/release/paths.ts";
import { targets } from "../../../scripts/release/targets.ts";
import { hasUncommittedChanges } from "../../../scripts/release/version.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { Report } from "../../framework/report.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { unpackCandidate } from "./candidate.ts";
import { type Guarantee, guarantees } from "./guarantees.ts";
import { readReport, releaseBlockers, reportText, summaryOf, withReport, writeReport } from "./report.ts";

/** Leaves time to build a suite's tools on first use. */
const commandMsMax = 3_600_000;
/** A background command gets almost no CPU time until the others have ended. */
const backgroundMsMax = 4 * commandMsMax;
/** Light commands are busy while they start. */
const staggerMs = 10_000;

const { values } = parseArgs({
  options: {
    dir: { type: "string", default: releaseDir },
    only: { type: "string", default: "" },
    retry: { type: "boolean", default: false },
    page: { type: "boolean", default: false },
    check: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) {
  console.log(`usage: npm run prove -- [options]
  --dir PATH      the candidate's archives, and the report (default: dist/release, built by npm run release)
  --only REGEX    run only the commands that match
  --retry         also run the commands that have failed, after their logs have shown a set-up error
  --page          run nothing; copy the report into docs/reference/reliability.md
  --check         run nothing; exit with status 1 unless every guarantee has passed on these binaries`);
  process.exit(0);
}

function end(status: number, message: string): never {
  console.error(message);
  process.exit(status);
}

const dir = resolve(values.dir);
const platform = targets.find(({ bun }) => bun === hostTarget)?.name ?? hostTarget;
const { candidate, binaryPath, jitBinaryPath } = await unpackCandidate(dir, platform, workDir()).catch(
  (error: Error) => end(2, error.message),
);
const proof = readReport(dir, candidate);
const { results } = proof;

/** Some suites run the binary as another user. */
function workDir(): string {
  const path = scratchDir("prove");
  chmodSync(path, 0o755);
  return path;
}

if (values.page) {
  if (Object.keys(results).length === 0) end(2, `${dir} has no results for its binaries: run npm run prove`);

  const page = join(repository, "docs/reference/reliability.md");
  writeFileSync(page, withReport(readFileSync(page, "utf8"), reportText(proof, guarantees)));
  process.exit(0);
}
if (values.check) {
  const blockers = releaseBlockers(proof, guarantees);
  if (blockers.length > 0) end(1, blockers.join("\n"));
  process.exit(0);
}

const chosen = guarantees.filter(({ command }) => new RegExp(values.only).test(command));
if (chosen.length === 0) end(2, `--only: no command matches "${values.only}"`);

const head = await mustExec("git", ["rev-parse", "--short=9", "HEAD"], { cwd: repository });
const commit = head.stdout.trim() + (hasUncommittedChanges() ? " with changes" : "");
const logDir = join(repository, ".scratch", "prove");
const report = new Report();

/** Where a test of the source starts a server process, that is the candidate too. */
const env = { ...process.env, ETCLITE_PROGRAM: binaryPath };

function serverArguments({ subject }: Guarantee): string[] {
  if (subject === "source") return [];
  return ["--server", subject === "JIT binary" ? jitBinaryPath : binaryPath];
}

async function prove(guarantee: Guarantee): Promise<void> {
  const { title, command } = guarantee;
  const [executable = "", ...args] = [...command.split(" "), ...serverArguments(guarantee)];
  const startedMs = performance.now();
  const { status, stdout, stderr } = await exec(executable, args, {
    cwd: repository,
    env,
    timeoutMs: guarantee.schedule === "background" ? backgroundMsMax : commandMsMax,
  });
  const seconds = Math.round((performance.now() - startedMs) / 1000);

  const log = join(logDir, `${title.replaceAll(/\W+/g, "-").toLowerCase()}-${Date.now()}.log`);
  writeFileSync(log, stdout + stderr);

  const summary = status === 0 ? summaryOf(guarantee, stdout + stderr) : null;
  const date = new Date().toISOString().slice(0, 10);
  const failures = (results[command]?.failures ?? 0) + (summary === null ? 1 : 0);
  results[command] = { summary, date, commit, failures, seconds };
  writeReport(dir, proof, guarantees);

  const problem = status === 0 ? "skipped a check or printed no figures" : `exited with status ${status}`;
  if (summary === null) report.fail(title, `${command} ${problem} after ${seconds} s; see ${log}`);
  else report.pass(title, `${summary} (${seconds} s)`);
}

/** A failure may be a violation that another seed would miss, so it is repeated only on request. */
function isDue({ command }: Guarantee): boolean {
  const result = results[command];
  return result === undefined || (values.retry && result.summary === null);
}

const due = chosen.filter(isDue);
const earlier = chosen.filter((guarantee) => !isDue(guarantee));
for (const { title, command } of earlier) {
  const { summary } = results[command]!;
  if (summary === null) report.fail(title, "failed in an earlier run; --retry repeats it");
  else report.pass(title, `${summary} (earlier run)`);
}

mkdirSync(logDir, { recursive: true });
const scheduled = (schedule: Guarantee["schedule"]) =>
  due.filter((guarantee) => guarantee.schedule === schedule);

const queue = [...scheduled("long"), ...scheduled(undefined)];
const workOnQueue = async () => {
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) await prove(next);
};
await Promise.all([
  ...scheduled("background").map(prove),
  ...Array.from({ length: availableParallelism() }, workOnQueue),
]);
await Promise.all(
  scheduled("light").map((guarantee, at) => sleep(at * staggerMs).then(() => prove(guarantee))),
);
for (const guarantee of scheduled("alone")) await prove(guarantee);
report.finish();
