/** Runs a child process that inherits stdout and stderr and has no stdin. */
import { spawn } from "node:child_process";

export interface ChildEnd {
  readonly status: number;
  /** The error in Go's wording, or undefined on success. */
  readonly problem: string | undefined;
}

export function runChild(
  [command = "", ...args]: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): Promise<ChildEnd> {
  return new Promise((resolve) => {
    const child = spawn(command, args, { env, stdio: ["ignore", "inherit", "inherit"] });
    child.once("error", (error) => {
      const isMissing = (error as { code?: string }).code === "ENOENT";
      const what = command.includes("/")
        ? `fork/exec ${command}: no such file or directory`
        : `exec: "${command}": executable file not found in $PATH`;
      resolve({ status: 1, problem: isMissing ? what : error.message });
    });
    child.once("exit", (code, signal) => {
      if (signal !== null) resolve({ status: 255, problem: `signal: ${signalName(signal)}` });
      else resolve({ status: code ?? 0, problem: code === 0 ? undefined : `exit status ${code}` });
    });
  });
}

const names: Readonly<Record<string, string>> = {
  SIGINT: "interrupt",
  SIGKILL: "killed",
  SIGTERM: "terminated",
  SIGHUP: "hangup",
};
const signalName = (signal: string): string => names[signal] ?? signal.toLowerCase();
