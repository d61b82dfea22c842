/** The command line of a Go test binary. */
import { mustExec } from "../../framework/exec.ts";
import type { TestPackage } from "./etcd-module.ts";

/** Returns the names of a package's tests and runnable examples. */
export async function listTests({ binary, cwd }: TestPackage): Promise<string[]> {
  const { stdout } = await mustExec(binary, ["-test.list=."], { cwd });
  return stdout.split("\n").filter((line) => /^(Test|Example)\w*$/.test(line));
}

/**
 * Returns the arguments that run one test or subtest, and the time after which to kill its process. That is
 * later than the test's own timeout, which prints the stacks.
 */
export function testArguments(path: string, timeoutMinutes: number): { args: string[]; timeoutMs: number } {
  const patterns = path.split("/").map((name) => `^${name}$`);
  return {
    args: ["-test.v", `-test.timeout=${timeoutMinutes}m`, `-test.run=${patterns.join("/")}`],
    timeoutMs: (timeoutMinutes + 1) * 60_000,
  };
}
