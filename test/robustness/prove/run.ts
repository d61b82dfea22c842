/**
 * `npm run prove`: tests each guarantee, records the results in results.json, and generates the table in
 * docs/reference/reliability.md from them. An interrupted run can be resumed, even on another host, because a
 * result stays valid until the product's code changes.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { exec, mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { Report } from "../../framework/report.ts";
import { outdated, releaseBlockers } from "./gate.ts";
import { type Guarantee, guarantees, jitBinary } from "./guarantees.ts";
import { isPageStale, pageOf, pagePath, readPage, summaryOf } from "./page.ts";
import { codeHash, productPaths, readResults, writeResults } from "./results.ts";

/** Leaves time to build a suite's tools on first use. */
const commandMsMax = 3_600_000;
/** Light commands are busy while they start. */
const staggerMs = 10_000;

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    again: { type: "boolean", default: false },
    page: { type: "boolean", default: false },
    check: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) {
  console.log(`usage: npm run prove -- [options]
  --only REGEX    run only the commands that match
  --again         also run the commands that have passed on this code
  --page          run nothing; regenerate the table
  --check         run nothing; exit with status 1 if the results do not allow a release`);
  process.exit(0);
}

const results = { ...readResults() };
const proof = { guarantees, results };
const code = codeHash();
const git = async (...args: string[]) => (await mustExec("git", args, { cwd: repository })).stdout.trim();

function writePage(): void {
  writeFileSync(join(repository, pagePath), pageOf(proof));
}

function end(status: number, message: string): never {
  console.error(message);
  process.exit(status);
}

if (values.page) {
  writePage();
  process.exit(0);
}
if (values.check) {
  const blockers = releaseBlockers(proof, code, readPage("README.md"));
  if (blockers.length > 0) end(1, blockers.join("\n"));
  if (isPageStale(proof)) end(1, "the table differs from the results; run npm run prove -- --page");
  process.exit(0);
}

const stale = outdated(proof, code);
const chosen = guarantees.filter(({ command }) => new RegExp(values.only).test(command));
if (chosen.length === 0) end(2, `--only: no command matches "${values.only}"`);
const changes = await git("status", "--porcelain", "--", ...productPaths, ":!*.test.ts", ":!*.md");
if (changes !== "") end(2, `results must refer to a commit; commit these changes first:\n${changes}`);
const commit = await git("rev-parse", "--short=8", "HEAD");
const logDir = join(repository, ".scratch", "prove");
const report = new Report();

async function prove(guarantee: Guarantee): Promise<void> {
  const { title, command } = guarantee;
  const [executable = "", ...args] = command.split(" ");
  const startedMs = performance.now();
  const { status, stdout, stderr } = await exec(executable, args, {
    cwd: repository,
    timeoutMs: commandMsMax,
  });
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  const log = join(logDir, `${title.replaceAll(/\W+/g, "-").toLowerCase()}-${Date.now()}.log`);
  writeFileSync(log, stdout + stderr);
  if (codeHash() !== code) end(2, "the code has changed during the run; commit it and run again");
  const summary = status === 0 ? summaryOf(guarantee, stdout + stderr) : null;
  const date = new Date().toISOString().slice(0, 10);
  const earlierFailures = stale.includes(guarantee) ? 0 : results[command]!.failures;
  const failures = earlierFailures + (summary === null ? 1 : 0);
  results[command] = { summary, date, commit, code, failures, seconds };
  const recorded = guarantees.filter(({ command }) => command in results);
  writeResults(Object.fromEntries(recorded.map(({ command }) => [command, results[command]!])));
  writePage();
  const problem = status === 0 ? "skipped a check or printed no figures" : `exited with status ${status}`;
  if (summary === null) report.fail(title, `${command} ${problem} after ${seconds} s; see ${log}`);
  else report.pass(title, `${summary} (${seconds} s)`);
}

const due = chosen.filter(
  (guarantee) => values.again || stale.includes(guarantee) || results[guarantee.command]!.summary === null,
);
if (due.length === 0) end(0, "these commands have passed on the current code; --again repeats them");
mkdirSync(logDir, { recursive: true });
for (const flags of [[], ["--no-aot", "--outfile", jitBinary]])
  await mustExec("npm", ["run", "compile", "--", ...flags], { cwd: repository, timeoutMs: 600_000 });
const scheduled = (schedule: Guarantee["schedule"]) =>
  due.filter((guarantee) => guarantee.schedule === schedule);
// The longest start first, so that the cores finish together. A new command may be long.
const secondsOf = ({ command }: Guarantee) => results[command]?.seconds ?? commandMsMax / 1000;
const queue = scheduled(undefined).sort((a, b) => secondsOf(b) - secondsOf(a));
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
