/**
 * `npm run test:integration`: runs the integration tier on Bun. Arguments are paths that select files, or
 * flags of `bun test`.
 *
 * The tests start hundreds of processes and threads, each of which would load its modules from source. This
 * script compiles them first, into a temporary directory so that they are never out of date. Plain `bun test`
 * uses the sources.
 */
import { join } from "node:path";
import { type Counts, finishWith, sumOf } from "../framework/counts.ts";
import { mustExec } from "../framework/exec.ts";
import { repository } from "../framework/paths.ts";
import { scratchDir } from "../framework/scratch.ts";
import { canImitate, imitating, systems } from "../framework/systems/imitate.ts";
import { bunTest, engineSettings } from "./bun-test.ts";
import { testFiles } from "./files.ts";
import { imitatedFiles } from "./imitated.ts";
import { buildJitBinary } from "./jit-binary.ts";

/** More than the cores of a small host, because many tests wait for timers or disk I/O. */
const workers = 6;

const isSimulation = (file: string) => /^(test\/sim\/|src\/raft\/simulation\.)/.test(file);
/** The tests of the API, of any tier. They run a second time, on a shared log instead of Raft. */
const isApiTest = (file: string) =>
  /^(src\/(api\/grpc|api\/http|client|server\/auth)|test\/integration\/(auth|responses))\//.test(file);

const dir = scratchDir("integration");

/**
 * Compiles the SQLite backend's worker to bytecode, for framework/use-built-worker.ts. Resolves with its
 * path.
 */
async function buildWorker(): Promise<string> {
  const source = join(repository, "src/storage/backend/sqlite/worker.ts");
  // Bytecode is CommonJS, which has no `import.meta`. This worker starts no other, and so never needs its
  // URL.
  const flags = ["--target=bun", "--bytecode", '--define=import.meta.url=""', `--outdir=${dir}`];
  await mustExec(process.execPath, ["build", ...flags, source]);
  return join(dir, "worker.js");
}

const [server, worker] = await Promise.all([buildJitBinary(dir), buildWorker()]);
const builtWorker = "--preload=./test/framework/use-built-worker.ts";
const flags = [`--parallel=${workers}`, "--no-isolate", builtWorker];
const variables = { ...engineSettings, ETCLITE_PROGRAM: server, ETCLITE_SQLITE_WORKER: worker };
const files = testFiles("integration");

console.log("\nServers and slow unit tests:");
const onRaft = await bunTest(
  files.filter((file) => !isSimulation(file)),
  flags,
  variables,
);

console.log("\nThe API on a shared log:");
const onSharedLog = await bunTest(testFiles().filter(isApiTest), flags, { ...variables, TEST_LOG: "shared" });

const imitated: Counts[] = [];
for (const system of canImitate ? systems : []) {
  console.log(`\nStorage and recovery on an imitation of ${system}:`);
  imitated.push(await bunTest(imitatedFiles, [builtWorker], { ...variables, ...imitating(system) }));
}

// The simulations only compute, so they get one process per core and every compiler tier.
console.log("\nSimulations:");
const simulated = await bunTest(files.filter(isSimulation), ["--parallel", "--no-isolate"]);

console.log(
  "\nThis was the integration tier. The next ones are: npm run test:compat, test:e2e and test:robustness",
);
finishWith(sumOf([onRaft, onSharedLog, ...imitated, simulated]));
