/**
 * Runs a child command as if by `exec`: it inherits the terminal, receives forwarded signals, and determines
 * the exit status.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { constants } from "node:os";
import { isatty } from "node:tty";
import { fatalSignals } from "../../lib/runtime/fatal-signals.ts";

/** A command that could not be started. */
export class CommandError extends Error {
  /** Follows the shell convention: 127 if the command was not found, 126 if it could not be executed. */
  readonly exitStatus: number;

  constructor(command: string, code: string | undefined) {
    const reason =
      { ENOENT: "command not found", EACCES: "permission denied" }[code ?? ""] ?? `cannot run (${code})`;
    super(`${command}: ${reason}`);
    this.exitStatus = code === "ENOENT" ? 127 : 126;
  }
}

/** Returns the exit status that a shell reports for a process killed by `signal`. */
export const statusOfSignal = (signal: NodeJS.Signals): number => 128 + constants.signals[signal];

/**
 * Catches termination signals from construction onward, so that the process always cleans up before it exits.
 */
export class SignalRelay {
  #receive: ((signal: NodeJS.Signals) => void) | undefined;
  /** The first signal received while no command was running. */
  early: NodeJS.Signals | undefined;

  constructor() {
    for (const signal of fatalSignals) process.on(signal, () => this.#onSignal(signal));
  }

  #onSignal(signal: NodeJS.Signals): void {
    if (this.#receive) this.#receive(signal);
    else this.early ??= signal;
  }

  to(receive: ((signal: NodeJS.Signals) => void) | undefined): void {
    this.#receive = receive;
  }
}

function start(command: string, args: readonly string[], env: NodeJS.ProcessEnv): ChildProcess {
  if (process.platform !== "win32") return spawn(command, args, { stdio: "inherit", env });
  // On Windows, npm and similar tools are scripts that need a shell.
  const quoted = [command, ...args].map((arg) =>
    /^[\w./:\\=@-]+$/.test(arg) ? arg : `"${arg.replaceAll('"', '""')}"`,
  );
  return spawn(quoted.join(" "), { stdio: "inherit", env, shell: true });
}

/**
 * Avoids `child.kill()`, after which Deno reports that the signal killed the command even if the command
 * handled it.
 */
function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    // ESRCH: the child has already exited, and its exit event is pending.
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

/**
 * Runs the command and resolves to the exit status that a shell would report.
 * @throws CommandError if the command cannot be started.
 */
export function spawnCommand(
  [command = "", ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  signals: SignalRelay,
): Promise<number> {
  // A terminal sends SIGINT to the entire foreground process group, so the command has already received it.
  const hasTerminal = [0, 1, 2].some((fd) => isatty(fd));
  return new Promise((resolve, reject) => {
    const child = start(command, args, env);
    signals.to((signal) => {
      if (child.pid !== undefined && (signal !== "SIGINT" || !hasTerminal)) sendSignal(child.pid, signal);
    });
    child.once("error", (error: NodeJS.ErrnoException) => {
      signals.to(undefined);
      reject(new CommandError(command, error.code));
    });
    child.once("exit", (status, signal) => {
      signals.to(undefined);
      resolve(signal === null ? (status ?? 0) : statusOfSignal(signal));
    });
  });
}
