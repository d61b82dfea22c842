/**
 * Fuzzes one target in a child process of `run.ts` and prints one JSON line per second. Each input is written
 * to a file before it runs, so that one that crashes or hangs the process can be recovered.
 */
import { createHash } from "node:crypto";
import { mkdirSync, openSync, readdirSync, readFileSync, writeFileSync, writevSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { isAotBuild } from "../../src/lib/build.ts";
import { repository } from "../framework/paths.ts";
import { Random } from "../framework/random.ts";
import { BlockCoverage, noCoverage } from "./block-coverage.ts";
import { Fuzzer } from "./fuzzer.ts";
import { type Goal, isOver, type Progress } from "./progress.ts";
import { openTarget } from "./targets.ts";

const { values } = parseArgs({
  options: {
    target: { type: "string", default: "" },
    goal: { type: "string", default: '{"seconds":60,"quietSeconds":0}' },
    seed: { type: "string", default: "1" },
    dir: { type: "string", default: "." },
    replay: { type: "string" },
  },
});

/** Coverage includes etclite's sources and the YAML parser used for configuration files. */
const covered = [`${repository}/src/`, `${repository}/node_modules/yaml/`];
const coverage = isAotBuild
  ? noCoverage
  : await BlockCoverage.start(
      (url) => covered.some((dir) => url.includes(dir)) && !url.includes("/testing/"),
    );
const random = new Random(Number(values.seed));
const target = await openTarget(values.target, random.fork());

/**
 * Convert to a plain Uint8Array: values decoded from a Buffer contain Buffers, which do not deep-equal
 * Uint8Arrays with the same bytes.
 */
const inputIn = (file: string): Uint8Array => new Uint8Array(readFileSync(file));

if (values.replay !== undefined) {
  await target.run(inputIn(values.replay));
  console.log("no failure");
  process.exit(0);
}

const corpusDir = join(values.dir, "corpus", values.target);
mkdirSync(corpusDir, { recursive: true });
const lastInput = openSync(join(values.dir, `${values.target}.last`), "w");
const length = new Uint32Array(1);
const corpus = readdirSync(corpusDir).map((name) => inputIn(join(corpusDir, name)));
const fuzzer = new Fuzzer({
  // Without coverage, only seeds are kept.
  ...(isAotBuild ? { target: { ...target, seeds: [...corpus, ...target.seeds] } } : { target, corpus }),
  coverage,
  random,
  memoryBytesMax: 2 ** 30,
  onNew(input) {
    writeFileSync(join(corpusDir, createHash("sha1").update(input).digest("hex")), input);
  },
  onInput(input) {
    length[0] = input.length;
    writevSync(lastInput, [length, input], 0);
  },
  onFailure({ error, input }) {
    const file = join(values.dir, `${values.target}-${fuzzer.failures.size}.input`);
    writeFileSync(file, input);
    console.log(JSON.stringify({ failure: error.stack ?? error.message, file }));
  },
});

const goal = JSON.parse(values.goal) as Goal;
let reportedMs = 0;
let memoryMiB = 0;

function progress(): Progress {
  const { seconds, executions, corpusSize: corpus, lastNewSeconds, slowestMs } = fuzzer;
  memoryMiB = Math.max(memoryMiB, Math.round(process.memoryUsage.rss() / 2 ** 20));
  return { seconds, executions, blocks: coverage.blocks, corpus, lastNewSeconds, slowestMs, memoryMiB };
}

await fuzzer.run(() => {
  const nowMs = performance.now();
  if (nowMs - reportedMs < 1000) return false;
  reportedMs = nowMs;
  const now = progress();
  console.log(JSON.stringify(now));
  return isOver(now, goal);
});
process.exit(0);
