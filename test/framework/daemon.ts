/** A background process whose output goes to a log file. */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { killOnExit } from "./exec.ts";
import { cleanEnvironment } from "./server-process.ts";

export class Daemon {
  readonly logFile: string;
  /** How the process exited; undefined while it is running. */
  exit: string | undefined;
  readonly exited: Promise<void>;
  readonly #child: ChildProcess;

  constructor(binary: string, args: readonly string[], logFile: string, cwd?: string) {
    this.logFile = logFile;
    const log = openSync(logFile, "a");
    this.#child = spawn(binary, args, { cwd, stdio: ["ignore", log, log], env: cleanEnvironment() });
    closeSync(log);
    killOnExit(this.#child);
    this.exited = new Promise((resolve) => {
      const end = (why: string): void => {
        this.exit ??= why;
        resolve();
      };
      this.#child.once("exit", (status, signal) => end(signal ?? `status ${status}`));
      this.#child.once("error", (error) => end(String(error)));
    });
  }

  get pid(): number {
    return this.#child.pid as number;
  }

  log(): string {
    return readFileSync(this.logFile, "utf8");
  }

  logTail(lines = 20): string {
    return this.log().trimEnd().split("\n").slice(-lines).join("\n");
  }

  /**
   * Sends SIGTERM, then SIGKILL after `timeoutMs`. Graceful shutdown of these processes is not under test.
   */
  async stop(timeoutMs = 10_000): Promise<void> {
    this.#child.kill("SIGTERM");
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), timeoutMs);
    await this.exited;
    clearTimeout(timer);
  }
}
