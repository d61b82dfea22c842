/** Runs child processes to completion. */
import { type ChildProcess, spawn } from "node:child_process";

export interface ExecOptions {
  readonly cwd?: string;
  /** Replaces the entire environment. */
  readonly env?: NodeJS.ProcessEnv;
  readonly input?: string | Uint8Array;
  /** Sends no end of file after `input`. */
  readonly keepsInputOpen?: boolean;
  /** The process is killed after this timeout. Default: 60 s. */
  readonly timeoutMs?: number;
  /** Also copies the process's output to stderr. */
  readonly echo?: boolean;
  /** Called for each line of stdout. */
  readonly onLine?: (line: string) => void;
}

export interface ExecResult {
  /** The exit status, or -1 if the process was killed by a signal. */
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
  readonly bytes: Buffer;
  readonly timedOut: boolean;
}

const running = new Set<ChildProcess>();
process.once("exit", killChildren);

/**
 * Kills all tracked children. A failed check can leave servers running, which would keep this process alive.
 */
export function killChildren(): void {
  for (const child of running) child.kill("SIGKILL");
}

/** Registers a child to be killed when this process exits. */
export function killOnExit(child: ChildProcess): void {
  running.add(child);
  child.once("exit", () => running.delete(child));
}

/** Exit normally on Ctrl-C or a CI timeout, so that the exit handler kills the children. */
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.once(signal, () => process.exit(130));
}

/** Runs a command and collects its output. Rejects only if the command cannot be started. */
export function exec(
  command: string,
  args: readonly string[],
  options: ExecOptions = {},
): Promise<ExecResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      stdio: [options.input === undefined ? "ignore" : "pipe", "pipe", "pipe"],
      ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
      ...(options.env === undefined ? {} : { env: options.env }),
    });
    killOnExit(child);
    const stdout: Buffer[] = [];
    const stderr: Buffer[] = [];
    const lines = options.onLine ? lineSplitter(options.onLine) : undefined;
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      child.kill("SIGKILL");
    }, options.timeoutMs ?? 60_000);
    child.stdout?.on("data", (chunk: Buffer) => {
      stdout.push(chunk);
      lines?.push(chunk);
      if (options.echo) process.stderr.write(chunk);
    });
    child.stderr?.on("data", (chunk: Buffer) => {
      stderr.push(chunk);
      if (options.echo) process.stderr.write(chunk);
    });
    child.once("error", (error) => {
      clearTimeout(timer);
      reject(error);
    });
    child.once("close", (code) => {
      clearTimeout(timer);
      lines?.end();
      const bytes = Buffer.concat(stdout);
      resolve({
        status: code ?? -1,
        stdout: bytes.toString(),
        stderr: Buffer.concat(stderr).toString(),
        bytes,
        timedOut,
      });
    });
    if (options.input !== undefined) child.stdin?.write(options.input);
    if (!options.keepsInputOpen) child.stdin?.end();
  });
}

/** Like `exec`, but rejects with the command's output on a non-zero exit status. */
export async function mustExec(
  command: string,
  args: readonly string[],
  options: ExecOptions = {},
): Promise<ExecResult> {
  const result = await exec(command, args, options);
  if (result.status === 0) return result;
  const why = result.timedOut ? "timed out" : `exited with status ${result.status}`;
  throw new Error(`${command} ${args.join(" ")} ${why}\n${result.stderr}${result.stdout}`);
}

/** Splits a stream of chunks into lines. */
export function lineSplitter(onLine: (line: string) => void): { push(chunk: Buffer): void; end(): void } {
  const decoder = new TextDecoder();
  let rest = "";
  return {
    push(chunk) {
      const parts = (rest + decoder.decode(chunk, { stream: true })).split("\n");
      rest = parts.pop() ?? "";
      for (const part of parts) onLine(part);
    },
    end() {
      if (rest !== "") onLine(rest);
      rest = "";
    },
  };
}
