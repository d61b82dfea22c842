/**
 * `npm run prove`: tests each guarantee in docs/reference/reliability.md and writes the results there. A full run takes
 * hours. It can be interrupted and resumed, even on another host, because a recorded result stays valid until
 * the product sources change.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { haveChanges, lastCommit, unchangedSince } from "../../framework/commits.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { guarantees } from "./guarantees.ts";
import { commitOf, formatResult, recordedResult, tableOf, withTable } from "./page.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    again: { type: "boolean", default: false },
    page: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) {
  console.log(`usage: npm run prove -- [options]
  --only TEXT     run only commands that contain TEXT
  --again         rerun commands that have passed with these sources; fuzzing is repeated only for changed code
  --page          regenerate docs/reference/reliability.md without running anything`);
  process.exit(0);
}

/** The product sources. `withoutTests` excludes the tests among them. */
const sources = ["src", "proto", "compile.ts", "package-lock.json"];
const withoutTests = [...sources, ":!*.test.ts", ":!*/testing/*"];
if (haveChanges(withoutTests)) {
  console.error(`uncommitted changes in ${sources.join(", ")}: results must refer to a commit`);
  process.exit(2);
}

const page = join(repository, "docs/reference/reliability.md");
const commit = lastCommit();
const results = new Map(
  guarantees.map((guarantee) => [guarantee, recordedResult(readFileSync(page, "utf8"), guarantee)]),
);
const isCurrent = (result: string): boolean => {
  const tested = commitOf(result);
  return tested !== undefined && unchangedSince(tested, withoutTests);
};

const writePage = (): void =>
  writeFileSync(page, withTable(readFileSync(page, "utf8"), tableOf(guarantees, results, isCurrent)));

async function prove(command: string): Promise<boolean> {
  console.log(`== ${command}`);
  const [executable = "", ...args] = command.split(" ");
  const { status, stdout, stderr } = await exec(executable, args, {
    cwd: repository,
    // Fuzzing takes nine hours on one core.
    timeoutMs: 86_400_000,
    echo: true,
  });
  // A run with skipped parts verifies nothing.
  const isVerified = status === 0 && !/^\d+ skipped$/m.test(stdout);
  const run = { commit, date: new Date().toISOString().slice(0, 10), output: stdout + stderr };
  for (const guarantee of guarantees.filter((other) => other.command === command)) {
    if (isVerified) results.set(guarantee, formatResult(guarantee, run));
    else results.delete(guarantee);
  }
  writePage();
  return isVerified;
}

const due = guarantees.filter((guarantee) => values.again || !isCurrent(results.get(guarantee)!));
const commands = [...new Set(due.map(({ command }) => command))].filter(
  (command) => !values.page && command.includes(values.only),
);
let failed = 0;
if (commands.length > 0) await mustExec("npm", ["run", "compile"], { cwd: repository, timeoutMs: 600_000 });
for (const command of commands) if (!(await prove(command))) failed++;
writePage();
console.log(`${commands.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
