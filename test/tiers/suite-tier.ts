/** `npm run test:compat`, `test:e2e` and `test:robustness`: run every variant of the tier's suites. */
import { join } from "node:path";
import { parseArgs } from "node:util";
import { mustExec } from "../framework/exec.ts";
import { compiledBinary, repository } from "../framework/paths.ts";
import { Report } from "../framework/report.ts";
import { scratchDir, serverBinary } from "../framework/scratch.ts";
import { buildJitBinary, jitBinaryIn } from "./jit-binary.ts";
import { failureOf, runVariants } from "./run-variants.ts";
import { takesBinary, tierVariants } from "./variants.ts";

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    only: { type: "string", default: "" },
    server: { type: "string" },
    list: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
const [tier, ...others] = positionals;
if (options.help || others.length > 0) {
  console.log(`usage: npm run test:${tier} -- [options]
  --only REGEX    run only the variants whose names match
  --server PATH   the server binary (default: compile dist/etclite first)
  --list          run nothing; print the names of the variants`);
  process.exit(options.help ? 0 : 2);
}

const pattern = new RegExp(options.only);
const variants = tierVariants().filter((variant) => variant.tier === tier && pattern.test(variant.name));
if (variants.length === 0) {
  console.error(
    `--only: no variant of the ${tier} tier matches "${options.only}"; --list prints their names`,
  );
  process.exit(2);
}
if (options.list) {
  for (const { name } of variants) console.log(name);
  process.exit(0);
}

if (options.server === undefined && variants.some(takesBinary))
  await mustExec(process.execPath, ["compile.ts"], { cwd: repository, echo: true, timeoutMs: 3_600_000 });
const binary = options.server === undefined ? compiledBinary : serverBinary(options.server);

const dir = scratchDir("tier");
const jitBinary = jitBinaryIn(dir);
if (variants.some(({ subject }) => subject === "JIT binary")) await buildJitBinary(dir);

const logDir = join(repository, ".scratch", "tiers");
console.log(`Running ${variants.length} variants of suites. Their output goes to ${logDir}.`);

const report = new Report();
await runVariants(variants, { binary, jitBinary, logDir, env: process.env }, ({ name }, outcome) => {
  if (outcome.status === 0) report.pass(name, `(${outcome.seconds} s)`);
  else report.fail(name, failureOf(outcome));
});
report.finish();
