/** `npm run suite -- fuzz`: coverage-guided fuzzing of every parser of external input. See DESIGN.md. */
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, resolve as resolvePath } from "node:path";
import { parseArgs } from "node:util";
import { buildExecutable } from "../../scripts/executable.ts";
import { killOnExit, lineSplitter } from "../framework/exec.ts";
import { repository } from "../framework/paths.ts";
import { seedFrom } from "../framework/random.ts";
import { Report } from "../framework/report.ts";
import { serverBinary } from "../framework/scratch.ts";
import type { Progress } from "./progress.ts";
import { targetDescriptions, targetNames } from "./targets.ts";

/**
 * A target reports progress every second, or less often on a busy host. After this much silence it is
 * considered hung.
 */
const silenceMsMax = 300_000;

const { values } = parseArgs({
  options: {
    target: { type: "string", multiple: true, default: [] },
    minutes: { type: "string", default: "1" },
    quiet: { type: "string", default: "0" },
    seed: { type: "string" },
    jobs: { type: "string", default: String(availableParallelism()) },
    build: { type: "string" },
    server: { type: "string" },
    replay: { type: "string" },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) {
  console.log(`usage: npm run suite -- fuzz [options]
  --target NAME   run only this target; may be repeated
  --minutes N     CPU minutes per target (1)
  --quiet N       continue until no new code is reached for N minutes (0)
  --seed N        random seed (default: random)
  --jobs N        targets to run in parallel (default: number of CPUs)
  --build KIND    compile the targets and the server first: aot or hardened
  --server PATH   the binary for the target "server" (default: the source, or that of --build)
  --replay FILE   run --target on one failing input saved in .scratch/fuzz

Targets:`);
  for (const [name, input] of Object.entries(targetDescriptions)) console.log(`  ${name.padEnd(16)}${input}`);
  process.exit(0);
}
const targets = values.target.length > 0 ? values.target : targetNames;
const seconds = Number(values.minutes) * 60;
const quietSeconds = Number(values.quiet) * 60;
const jobs = Number(values.jobs);
const unknown = targets.filter((name) => !targetNames.includes(name));
if (unknown.length > 0 || !(seconds >= 0) || !(quietSeconds >= 0) || !(jobs >= 1)) {
  console.error(
    unknown.length > 0
      ? `unknown target ${unknown.join(", ")}; expected one of ${targetNames.join(", ")}`
      : `--minutes, --quiet and --jobs must be numbers, got ${values.minutes}, ${values.quiet} and ${values.jobs}`,
  );
  process.exit(2);
}

const seed = seedFrom(values.seed);
const dir = join(repository, ".scratch", "fuzz");
mkdirSync(dir, { recursive: true });
const start = await prepare(values.build);
const report = new Report({ prefix: "fuzz" });

if (values.replay !== undefined) {
  const child = start(["--target", targets[0]!, "--replay", resolvePath(values.replay)]);
  child.stdout.pipe(process.stdout);
  child.stderr.pipe(process.stderr);
  process.exit(await new Promise<number>((resolve) => child.once("close", (code) => resolve(code ?? 1))));
}
console.log(`seed ${seed}`);
const waiting = [...targets];
const runWorker = async () => {
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) await fuzz(next);
};
let executions = 0;
await Promise.all(Array.from({ length: jobs }, runWorker));
console.log(`${executions} inputs without a failure`);
report.finish();

/** Returns a function that starts one-target.ts, from source or compiled as `build`. */
async function prepare(build: string | undefined) {
  const entry = "test/fuzz/one-target.ts";
  const env = { ...process.env };
  if (values.server !== undefined) env["ETCLITE_PROGRAM"] = serverBinary(values.server);

  let [command, leadingArgs] = [process.execPath, [entry]];
  if (build === "aot" || build === "hardened") {
    [command, leadingArgs] = [join(dir, `fuzzer-${build}`), []];
    if (targets.includes("server") && env["ETCLITE_PROGRAM"] === undefined) {
      env["ETCLITE_PROGRAM"] = join(dir, `etclite-${build}`);
      await buildExecutable(build, "src/cmd/main.ts", env["ETCLITE_PROGRAM"]);
    }
    await buildExecutable(build, entry, command);
  } else if (build !== undefined) {
    console.error(`unknown --build ${build}; expected aot or hardened`);
    process.exit(2);
  }
  return (args: readonly string[]) => {
    const child = spawn(command, [...leadingArgs, ...args], { cwd: repository, env });
    killOnExit(child);
    return child;
  };
}

type Line = Progress | { readonly failure: string; readonly file: string };

async function fuzz(target: string): Promise<void> {
  const options = { target, seed: String(seed), dir, goal: JSON.stringify({ seconds, quietSeconds }) };
  const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]);
  const child = start(args);
  const failures: string[] = [];
  let last: Progress | undefined;
  let stderrTail = "";
  const hangs = () => {
    failures.push(`no output for ${silenceMsMax / 1000} s\n${keepLastInput(target)}`);
    child.kill("SIGKILL");
  };
  let silence = setTimeout(hangs, silenceMsMax);
  const lines = lineSplitter((text) => {
    clearTimeout(silence);
    silence = setTimeout(hangs, silenceMsMax);
    const line = JSON.parse(text) as Line;
    if ("failure" in line) failures.push(`${line.failure}\nthe input is in ${line.file}`);
    else last = line;
  });
  child.stdout.on("data", (chunk: Buffer) => lines.push(chunk));
  child.stderr.on("data", (chunk: Buffer) => {
    stderrTail = (stderrTail + chunk.toString()).slice(-4000);
  });
  const status = await new Promise<number | null>((resolve) => child.once("close", resolve));
  clearTimeout(silence);
  if (status !== 0 && failures.length === 0) {
    failures.push(`exited with status ${status}\n${stderrTail}\n${keepLastInput(target)}`);
  }
  if (last && failures.length === 0) {
    executions += last.executions;
    report.pass(target, describe(last));
  } else report.fail(target, [last && describe(last), ...failures].join("\n"));
}

function describe(progress: Progress): string {
  const { seconds, executions, blocks, lastNewSeconds, slowestMs, memoryMiB } = progress;
  const lastNew = `the last new one after ${Math.round(lastNewSeconds)} of ${Math.round(seconds)} s`;
  const coverage = blocks === 0 ? "" : ` ${blocks} blocks, ${lastNew},`;
  return `${executions} runs,${coverage} slowest input ${slowestMs.toFixed(1)} ms, memory ${memoryMiB} MiB`;
}

/** Saves the input that was running when the process died, and returns a note for the report. */
function keepLastInput(target: string): string {
  const written = join(dir, `${target}.last`);
  if (!existsSync(written)) return "before its first input";
  const bytes = readFileSync(written);
  if (bytes.length < 4) return "before its first input";
  const file = join(dir, `${target}-last.input`);
  writeFileSync(file, bytes.subarray(4, 4 + bytes.readUInt32LE(0)));
  return `its last input is in ${file}`;
}
