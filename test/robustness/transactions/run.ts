/**
 * `npm run suite -- transactions`: checks that multi-key transactions are strictly serializable under faults.
 * See DESIGN.md.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { SmallDisk } from "../../framework/cluster/small-disk.ts";
import { Random, seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { adya, tool } from "../../framework/tools.ts";
import { checkHistory, writeHistory } from "./checker.ts";
import { History } from "./history.ts";
import { withLostAppend, withStaleRead } from "./injected-anomalies.ts";
import { type TransactionRunResult, transactionRun } from "./transaction-run.ts";

const { options, binary, dir } = setUpSuite(
  "transactions",
  {
    minutes: { type: "string", default: "4" },
    seed: { type: "string" },
    members: { type: "string" },
    "with-etcd": { type: "boolean", default: false },
    verbose: { type: "boolean", short: "v", default: false },
  },
  `  --members N     1 or 3 (default: alternate; half of the runs include a real etcd)
  --with-etcd     one of three members is a real etcd
  --minutes N     total duration of fault injection across all runs (default 4)
  --seed S        repeat the random choices of the runs, but not their timing
  --verbose, -v   log each fault`,
);

/** Maximum duration of one run. A longer history would add little coverage and need much more memory. */
const runMinutesMax = 2;

interface Kind {
  readonly members: number;
  readonly hasEtcd: boolean;
}

function kindsOf(members: string | undefined, hasEtcd: boolean): Kind[] {
  if (members !== undefined && members !== "1" && members !== "3")
    throw new Error(`--members must be 1 or 3, got ${members}`);
  if (members === "1" && hasEtcd)
    throw new Error("--with-etcd requires three members: a single member must be the binary under test");
  if (members !== undefined || hasEtcd) return [{ members: Number(members ?? 3), hasEtcd }];
  const mixed = { members: 3, hasEtcd: true };
  return [{ members: 1, hasEtcd: false }, mixed, { members: 3, hasEtcd: false }, mixed];
}

const minutes = Number(options.minutes);
if (!(minutes > 0)) throw new Error(`--minutes must be greater than 0, got ${options.minutes}`);
const kinds = kindsOf(options.members, options["with-etcd"]);
const runs = kinds.length * Math.ceil(minutes / (kinds.length * runMinutesMax));
const seed = seedFrom(options.seed);
const random = new Random(seed);
const startedMs = performance.now();
const log = (line: string): void => {
  if (options.verbose) console.log(`${((performance.now() - startedMs) / 1000).toFixed(1)} s  ${line}`);
};
const report = new Report();
console.log(`seed ${seed}`);

const checkerBinary = await adya();
const etcd = kinds.some(({ hasEtcd }) => hasEtcd) ? await tool("etcd") : undefined;
const mountError = await tryMount();
if (mountError !== undefined) report.lacksPrerequisite("full disks", `cannot mount a disk: ${mountError}`);

let checked = 0;
let rejected = 0;
for (let run = 0; run < runs; run++) await check(run, kinds[run % kinds.length]!);
console.log(
  `${checked} transactions were checked in ${runs} runs; ${rejected} injected anomalies were rejected`,
);
report.finish();
if (report.failures.length > 0) {
  console.log(`repeat with --seed ${seed}`);
  keepScratchDirs();
}
process.exit();

async function check(run: number, { members, hasEtcd }: Kind): Promise<void> {
  const label =
    members === 1 ? "one member" : hasEtcd ? "three members, one of them a real etcd" : "three members";
  const runDir = join(dir, `${run + 1}`);
  const runRandom = random.fork();
  const history = new History();
  await report.check(
    `${label}: transactions are strictly serializable under faults`,
    async () => {
      const running = transactionRun({
        binary,
        etcd: hasEtcd ? etcd : undefined,
        members,
        dir: join(runDir, "members"),
        minutes: minutes / runs,
        seed: runRandom.next(),
        disksFill: mountError === undefined,
        history,
        log,
      });
      const result = await running.catch(async (error: unknown) => {
        await writeHistory(join(runDir, "history.jsonl"), history.operations); // for debugging
        throw error;
      });
      printResult(history, result);
      await verifyHistory(history, runDir, runRandom);
      checked += history.count("ok");
    },
    minutes * 60_000 + 1_200_000,
  );
}

function printResult(history: History, { keys, faults }: TransactionRunResult): void {
  const [ok, fail, info] = [history.count("ok"), history.count("fail"), history.count("info")];
  console.log(`transactions: ${ok} committed, ${fail} failed, ${info} unknown; keys ${keys}`);
  console.log(`faults: ${[...faults].map(([what, count]) => `${what} ${count}`).join(", ") || "none"}`);
}

/**
 * Requires the checker to accept the history and, to show that it can detect anomalies, to reject the same
 * history with an injected one.
 */
async function verifyHistory(history: History, dir: string, random: Random): Promise<void> {
  const { operations } = history;
  const verdict = await checkHistory(checkerBinary, operations, join(dir, "history.jsonl"));
  if (!verdict.isAccepted) throw new Error(verdict.text);
  const injected = { "stale read": withStaleRead, "lost append": withLostAppend };
  for (const [name, inject] of Object.entries(injected)) {
    const file = join(dir, `${name.replace(" ", "-")}.jsonl`);
    const { isAccepted, found } = await checkHistory(checkerBinary, inject(operations, random), file);
    if (isAccepted) throw new Error(`the checker accepted a history with an injected ${name}: ${file}`);
    rejected++;
    console.log(`injected ${name} rejected: ${found}`);
  }
}

/** Returns the error from mounting a disk, or undefined if this process can mount one. */
async function tryMount(): Promise<string | undefined> {
  const mountPoint = join(dir, "disk");
  mkdirSync(mountPoint);
  try {
    await (await SmallDisk.mount(mountPoint, 4096)).unmount();
    return undefined;
  } catch (error) {
    return (error as Error).message.replaceAll(/\s+/g, " ");
  }
}
