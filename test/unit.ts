/**
 * `npm run unit`, the second half of `npm test`: runs every test file except the simulations, on Bun. Any arguments are
 * passed to `bun test`.
 *
 * The tests start hundreds of processes and threads, each of which would load its modules from source. This script
 * compiles them first, into a temporary directory so that they are never out of date. Plain `bun test` uses the sources.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { buildExecutable } from "../scripts/executable.ts";
import { killOnExit, mustExec } from "./framework/exec.ts";
import { compiledBinary, repository } from "./framework/paths.ts";
import { scratchDir } from "./framework/scratch.ts";
import { cleanEnvironment } from "./framework/server-process.ts";

/** More than the cores of a small host, because many tests wait for timers or disk I/O. */
const workers = 6;

/** Files that take several seconds. They start first, because one that starts last leaves the other workers idle. */
const slowFiles = [
  "src/cmd/etcdutl/**/*.test.ts",
  "src/embed/cluster/cluster.test.ts",
  "src/server/datadir/{adopt-etcd,import-space}.test.ts",
  "src/state/mvcc/**/*model.test.ts",
  "src/storage/**/{corruption,crash,sqlite-backend}.test.ts",
  "test/integration/{auth,backup,processes,recovery,secrets}/*.test.ts",
];

/** These settings save about 15% of the CPU time. Servers do not inherit them; see `cleanEnvironment`. */
const engineSettings = {
  // Few tests run long enough to repay the work of JavaScriptCore's last compiler tier.
  BUN_JSC_useFTLJIT: "0",
  // Collect garbage only when the heap grows, and keep freed pages for the next test (in ms).
  BUN_GC_TIMER_DISABLE: "1",
  MIMALLOC_PURGE_DELAY: "10000",
};

const dir = scratchDir("unit");

/** Builds the server as `npm run compile -- --no-aot` does. Resolves with its path. */
async function buildServer(): Promise<string> {
  const binary = join(dir, basename(compiledBinary));
  await buildExecutable("jit", "src/cmd/main.ts", binary, [`--root=${join(repository, "src")}`]);
  return binary;
}

/** Compiles the SQLite backend's worker to bytecode, for framework/use-built-worker.ts. Resolves with its path. */
async function buildWorker(): Promise<string> {
  const source = join(repository, "src/storage/backend/sqlite/worker.ts");
  // Bytecode is CommonJS, which has no `import.meta`. This worker starts no other, and so never needs its URL.
  const flags = ["--target=bun", "--bytecode", '--define=import.meta.url=""', `--outdir=${dir}`];
  await mustExec(process.execPath, ["build", ...flags, source]);
  return join(dir, "worker.js");
}

/** Writes the estimated duration of each file, in ms, in the format of `bun test --timings`. Returns the path. */
function writeTimings(): string {
  const files: Record<string, number> = {};
  const estimate = (patterns: string[], durationMs: number) => {
    for (const file of globSync(patterns, { cwd: repository }))
      files[file.replaceAll("\\", "/")] = durationMs;
  };
  estimate(["{src,test}/**/*.test.ts"], 300);
  estimate(slowFiles, 5000);

  const path = join(dir, "timings.json");
  writeFileSync(path, JSON.stringify({ version: 1, files }));
  return path;
}

const [server, worker] = await Promise.all([buildServer(), buildWorker()]);

const args = [
  "test",
  "--timeout=120000",
  `--parallel=${workers}`,
  "--no-isolate",
  "--only-failures",
  `--timings=${writeTimings()}`,
  "--preload=./test/framework/use-built-worker.ts",
  "--path-ignore-patterns={test/sim/**,src/raft/simulation.test.ts}",
  ...process.argv.slice(2),
  "./src",
  "./test",
];
// A shell in which someone has followed the guides has variables such as ETCDCTL_ENDPOINTS.
const env = {
  ...cleanEnvironment(),
  ...engineSettings,
  ETCLITE_PROGRAM: server,
  ETCLITE_SQLITE_WORKER: worker,
};
const tests = spawn(process.execPath, args, { cwd: repository, env, stdio: "inherit" });
killOnExit(tests);

const [status] = await once(tests, "exit");
process.exit(status ?? 1);
