/**
 * Runs a child command as if by `exec`: it inherits the terminal, receives forwarded signals, and determines
 * the exit status.
 */
import { constants } from "node:os";
import { isatty } from "node:tty";
import { fatalSignals } from "../../runtime/process/fatal-signals.ts";
import { type Child, startChild } from "../../runtime/process/start-child.ts";
import { consoleSignals } from "../../runtime/process/stop-signals.ts";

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
    // The signal arrived while the command was starting.
    if (this.early !== undefined) receive?.(this.early);
  }
}

function start(argv: readonly string[], env: NodeJS.ProcessEnv): Promise<Child> {
  const options = { env, stdin: "inherit" } as const;
  const bytes = argv.map((arg) => Buffer.from(arg));
  if (process.platform !== "win32") return startChild(bytes, options);

  // On Windows, npm and similar tools are scripts that need a shell.
  const quoted = argv.map((arg) => (/^[\w./:\\=@-]+$/.test(arg) ? arg : `"${arg.replaceAll('"', '""')}"`));
  return startChild([Buffer.from(quoted.join(" "))], { ...options, shell: true });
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
export async function spawnCommand(
  argv: readonly string[],
  env: NodeJS.ProcessEnv,
  signals: SignalRelay,
): Promise<number> {
  const child = await start(argv, env).catch((error: NodeJS.ErrnoException) => {
    throw new CommandError(argv[0]!, error.code);
  });

  // A terminal sends these to the entire foreground process group, so the command has already received them.
  const hasTerminal = [0, 1, 2].some((fd) => isatty(fd));
  signals.to((signal) => {
    const isFromTerminal = hasTerminal && (signal === "SIGINT" || signal === "SIGQUIT");
    if (!isFromTerminal && !consoleSignals.includes(signal)) sendSignal(child.pid, signal);
  });

  const exit = await child.exited;
  signals.to(undefined);
  return "signal" in exit ? 128 + exit.signal : exit.status;
}
