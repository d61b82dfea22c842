/**
 * Compares an embedded server with Deno KV and plain SQLite: `bun bench/embedding.ts [options]`, after
 * `npm run pack`. Each measurement is a new process. The first round creates the data and is not counted, and
 * the table has the medians of the others.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { mustExec } from "../test/framework/exec.ts";
import { repository } from "../test/framework/paths.ts";
import { deno, fetchBinary, node } from "../test/framework/runtimes.ts";
import { commonOptions, scratchDir } from "../test/framework/scratch.ts";
import { printTable } from "../test/framework/table.ts";
import type { EmbeddingResult } from "./embedding-load.ts";
import { embeddedSubjects, Results } from "./results.ts";

const { values: options } = parseArgs({
  options: {
    ...commonOptions,
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "2" },
  },
});

const dir = scratchDir("bench-embedding", options);
const script = join(dir, "embedding-load.mjs");
const source = join(import.meta.dirname, "embedding-load.ts");
await mustExec(process.execPath, ["build", "--target=node", `--outfile=${script}`, source]);
const env = { ...process.env, ETCLITE_LIBRARY: join(repository, "dist", "npm", "library", "index.js") };

const runtimes = {
  Deno: [await fetchBinary(deno), "run", "-A", "--unstable-kv"],
  Node: [await fetchBinary(node)],
  Bun: [process.execPath],
};
const subjects = Object.entries(runtimes).flatMap(([runtime, command]) =>
  embeddedSubjects
    .filter((store) => store !== "Deno KV" || runtime === "Deno")
    .map((store) => ({
      runtime,
      command,
      store,
    })),
);

const columns: Readonly<Record<keyof EmbeddingResult, string>> = {
  getsPerSecond: "gets/s",
  putsPerSecond: "puts/s",
  concurrentPutsPerSecond: "puts/s, 32 callers",
  startMs: "start, ms",
  memoryMiB: "memory, MiB",
  lightPauseMs: "pause at 30/s, ms",
  fullPauseMs: "pause at full load, ms",
};
const fields = Object.keys(columns) as (keyof EmbeddingResult)[];

const results = new Results("SQLite");
const titleOf = (runtime: string, field: keyof EmbeddingResult) => `${runtime}, ${columns[field]}`;

for (let round = 0; round <= Number(options.rounds); round++) {
  for (const { runtime, command, store } of subjects) {
    const dataDir = join(dir, `${runtime} ${store}`);
    mkdirSync(dataDir, { recursive: true });
    const args = [...command.slice(1), script, store, dataDir, round === 0 ? "0.1" : options.seconds];
    const { stdout } = await mustExec(command[0]!, args, { env, timeoutMs: 600_000 });
    if (round === 0) continue;

    const measured: EmbeddingResult = JSON.parse(stdout);
    for (const field of fields)
      results.add({ title: titleOf(runtime, field), unit: "" }, store, measured[field]);
  }
}

const rows = subjects.map(({ runtime, store }) => {
  const cells = fields.map((field) => {
    const median = results.median(titleOf(runtime, field), store)!;
    const ratio = median / results.median(titleOf(runtime, field), results.baseline)!;
    return `${Math.round(median)} (${ratio.toFixed(2)})`;
  });
  return [runtime, store, ...cells];
});
printTable(["runtime", "store (ratio to SQLite)", ...Object.values(columns)], rows);
