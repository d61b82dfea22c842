/** Runs other commands for the scripts. `spawnSync` only returns the error of a command that cannot start. */
import { type SpawnSyncOptions, type SpawnSyncReturns, spawnSync } from "node:child_process";

/**
 * Runs a command to its end, whatever its status. The output is text.
 * @throws Error if the command cannot start, or exceeds a limit in `options`.
 */
export function spawnCommand(
  command: string,
  args: readonly string[],
  options: SpawnSyncOptions = {},
): SpawnSyncReturns<string> {
  const result = spawnSync(command, args, { ...options, encoding: "utf8" });
  if (result.error) throw new Error(`cannot run ${command}: ${result.error.message}`);
  return result;
}

/** Runs a command that prints its own errors, and exits if it fails. */
export function runOrExit(command: string, args: readonly string[], options: SpawnSyncOptions): void {
  const { error, status, signal } = spawnSync(command, args, options);
  if (error) console.error(`cannot run ${command}: ${error.message}`);
  else if (signal !== null) console.error(`${command} was terminated by ${signal}`);

  if (status !== 0) process.exit(status ?? 1);
}

/** Returns the trimmed output of a command that the script can do without, or undefined if it fails. */
export function optionalOutput(command: string, args: readonly string[], cwd?: string): string | undefined {
  const { status, stdout } = spawnSync(command, args, { cwd, encoding: "utf8" });
  return status === 0 ? stdout.trim() : undefined;
}
