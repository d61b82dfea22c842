/** Runs a child process that inherits stdout and stderr and has no stdin. */
import { constants } from "node:os";
import { errnoMessage } from "../../lib/errno-message.ts";
import { type Child, startChild } from "../../runtime/process/start-child.ts";
import { bytesOf } from "./words.ts";

export interface ChildEnd {
  readonly status: number;
  /** The error in Go's wording, or undefined on success. */
  readonly problem: string | undefined;
}

const { signals } = constants;
/** Go's descriptions. */
const signalDescriptions = new Map([
  [signals.SIGHUP, "hangup"],
  [signals.SIGINT, "interrupt"],
  [signals.SIGQUIT, "quit"],
  [signals.SIGILL, "illegal instruction"],
  [signals.SIGABRT, "aborted"],
  [signals.SIGBUS, "bus error"],
  [signals.SIGFPE, "floating point exception"],
  [signals.SIGKILL, "killed"],
  [signals.SIGUSR1, "user defined signal 1"],
  [signals.SIGSEGV, "segmentation fault"],
  [signals.SIGUSR2, "user defined signal 2"],
  [signals.SIGPIPE, "broken pipe"],
  [signals.SIGALRM, "alarm clock"],
  [signals.SIGTERM, "terminated"],
]);

export async function runChild(
  argv: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): Promise<ChildEnd> {
  let child: Child;
  try {
    child = await startChild(argv.map(bytesOf), { env, stdin: "ignore" });
  } catch (error) {
    return { status: 1, problem: describeStartError(argv[0]!, error as NodeJS.ErrnoException) };
  }

  const exit = await child.exited;
  if ("signal" in exit) {
    const description = signalDescriptions.get(exit.signal) ?? `signal ${exit.signal}`;
    return { status: 255, problem: `signal: ${description}` };
  }
  return { status: exit.status, problem: exit.status === 0 ? undefined : `exit status ${exit.status}` };
}

function describeStartError(command: string, error: NodeJS.ErrnoException): string {
  if (command === "") return "exec: no command";

  const isNotInPath = !command.includes("/") && (error.code === "ENOENT" || error.code === "EACCES");
  if (isNotInPath) return `exec: "${command}": executable file not found in $PATH`;
  return `fork/exec ${command}: ${errnoMessage(error)}`;
}
