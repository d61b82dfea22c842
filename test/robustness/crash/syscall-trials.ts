/** Lists the file system calls of each operation, and fails each in turn, once. See DESIGN.md. */
import assert from "node:assert/strict";
import { realpathSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../../src/lib/caught.ts";
import { randomFor } from "../../framework/random.ts";
import type { Report } from "../../framework/report.ts";
import { buildGoBinary } from "../../framework/tools.ts";
import { type Operation, operations } from "./syscall-operations.ts";
import { type Errno, type Fault, Site } from "./syscall-site.ts";

export interface SyscallOptions {
  readonly binary: string;
  readonly dir: string;
  readonly seed: number;
  /** How many calls of each operation fail. Infinity: all. */
  readonly calls: number;
  /** Only the calls that match fail. */
  readonly callFilter: RegExp;
  /** Whether to print each call, and the error with which the operation failed. */
  readonly isVerbose: boolean;
}

/** The seed selects one for each call. None of them means "missing", "exists" or "locked". */
const errorsByCall: Readonly<Record<string, readonly Errno[]>> = {
  lookup: ["ESTALE", "EACCES", "EIO"],
  open: ["ESTALE", "EMFILE", "EIO"],
  list: ["ESTALE", "EIO"],
  read: ["ESTALE", "EIO"],
  write: ["ENOSPC", "EDQUOT", "EIO"],
  allocate: ["ENOSPC", "EDQUOT", "EIO"],
  mkdir: ["ENOSPC", "EIO"],
  rename: ["ENOSPC", "EIO"],
  sync: ["ENOSPC", "EIO"],
  lock: ["ENOLCK"],
};

const timeoutMs = 12 * 3_600_000;

export async function syscallTrials(report: Report, options: SyscallOptions): Promise<void> {
  if (process.platform !== "linux") return report.lacksPrerequisite("failed system calls", "needs Linux");

  const failCall = await buildGoBinary("test/robustness/crash/fail-call");

  // Each operation has its own directory and ports, and its trials mostly wait.
  const checks = Object.entries(operations).map(([name, prepare]) => {
    const check = async () => {
      const dir = join(realpathSync(options.dir), `syscalls-${name.replaceAll(" ", "-")}`);
      const site = await Site.create(dir, options.binary, failCall);
      try {
        await sweep(name, site, await prepare(site), options);
      } finally {
        await site.killAll();
      }
    };
    return report.check(`${name} survives a failed system call`, check, timeoutMs);
  });
  await Promise.all(checks);
}

/**
 * Shuffles the calls so that each kind of call on each path comes once before any comes again. A uniform
 * sample would mostly consist of SQLite's locks and reads.
 */
function inSamplingOrder(calls: readonly string[], seed: string): string[] {
  const rankOf = (call: string) => randomFor(0, `${seed} ${call}`).next();
  const shuffled = calls.toSorted((a, b) => rankOf(a) - rankOf(b));

  const groups = Map.groupBy(shuffled, (call) => call.replace(/ \d+$/, ""));
  const rounds = new Map([...groups.values()].flatMap((group) => group.map((call, round) => [call, round])));
  return shuffled.toSorted((a, b) => rounds.get(a)! - rounds.get(b)!);
}

async function sweep(name: string, site: Site, operation: Operation, options: SyscallOptions): Promise<void> {
  const { seed, callFilter, isVerbose } = options;
  await site.save();

  await site.reset(undefined);
  assert.equal(await operation(), undefined, "the operation fails without a fault");
  const calls = site.calls();
  const matching = calls.filter((call) => callFilter.test(call));
  assert.ok(matching.length > 0, `none of ${calls.length} calls matches ${callFilter}`);

  const chosen = inSamplingOrder(matching, `${name} ${seed}`).slice(0, options.calls);
  const violations: string[] = [];
  let failedCalls = 0;
  let failedOperations = 0;

  for (const call of chosen) {
    const errors = errorsByCall[call.split(" ")[0]!] ?? ["EIO"];
    const fault: Fault = { call, errno: randomFor(seed, `error of ${call}`).pick(errors) };
    await site.reset(fault);

    let outcome: string;
    try {
      const error = await operation();
      if (error !== undefined) failedOperations++;
      outcome = error ?? "succeeded";
    } catch (violation) {
      outcome = `VIOLATION: ${messageOf(violation)}`;
      violations.push(`${call} (${fault.errno}): ${messageOf(violation)}\nlogs: ${site.keepLogs()}`);
    }

    // Timers and threads can make a call occur less often than in the first run.
    const hasFailed = site.calls().includes(`${call} failed`);
    if (hasFailed) failedCalls++;
    if (isVerbose) console.log(`${name}: ${call} (${hasFailed ? fault.errno : "not reached"}): ${outcome}`);
  }

  console.log(
    `${name}: ${calls.length} calls, ${chosen.length} tried, ${failedCalls} failed; ` +
      `the operation failed ${failedOperations} times`,
  );
  if (violations.length > 0) throw new Error(`${violations.length} violations\n${violations.join("\n")}`);
  assert.ok(failedCalls >= chosen.length / 2, "most of the calls were not reached again");
}
