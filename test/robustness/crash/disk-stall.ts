/**
 * Simulates a stalled or slow disk by using strace to delay one process's writes to selected files. Linux
 * only. It does not work on Go binaries: the Go runtime preempts threads with signals, and strace 6 aborts if
 * one arrives during a delayed system call.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { killOnExit } from "../../framework/exec.ts";

/** Returns why disk stalls cannot be simulated on this host, or undefined if they can. */
export function stallsUnsupportedReason(): string | undefined {
  if (process.platform !== "linux") return "disk stalls need strace, which is Linux-only";
  return spawnSync("strace", ["-V"]).status === 0 ? undefined : "strace is not installed";
}

/** A group of files in a data directory: the WAL (`log`) or the store. */
export type Part = "log" | "store";

export function filesOf(dataDir: string, parts: readonly Part[]): string[] {
  const entries = readdirSync(dataDir, { recursive: true, encoding: "utf8", withFileTypes: true });
  const files = entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const partOf = (file: string): Part | undefined => {
    if (file.includes("/store/")) return "store";
    return file.endsWith(".wal") ? "log" : undefined;
  };
  return files.filter((file) => parts.includes(partOf(file) as Part));
}

export interface DiskStallOptions {
  readonly pid: number;
  readonly files: readonly string[];
  /** Delay per write. By default, writes block until `end` is called. */
  readonly delayMs?: number;
  /** Output file for strace, one line per write. */
  readonly traceFile: string;
}

const calls = "write,pwrite64,pwritev,pwritev2,fsync,fdatasync,ftruncate";
const attachTimeoutMs = 15_000;

export class DiskStall {
  /** The `performance.now()` time from which all writes are delayed. */
  readonly startedAt = performance.now();
  readonly #child: ChildProcess;
  readonly #traceFile: string;
  readonly #exited: Promise<unknown>;

  private constructor(child: ChildProcess, traceFile: string) {
    this.#child = child;
    this.#traceFile = traceFile;
    this.#exited = new Promise((resolve) => child.once("exit", resolve));
  }

  /** Resolves once writes are being delayed. Rejects with strace's output if it cannot attach. */
  static async begin({ pid, files, delayMs = 3_600_000, traceFile }: DiskStallOptions): Promise<DiskStall> {
    if (files.length === 0) throw new Error("no files to stall");
    rmSync(traceFile, { force: true });
    const paths = files.flatMap((file) => ["-P", file]);
    const inject = [`trace=${calls}`, `inject=${calls}:delay_enter=${delayMs * 1000}`].flatMap((e) => [
      "-e",
      e,
    ]);
    const child = spawn("strace", ["-f", "-p", `${pid}`, ...paths, ...inject, "-o", traceFile], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    killOnExit(child);
    let output = "";
    await new Promise<void>((resolve, reject) => {
      const fail = (why: string) => reject(new Error(`strace ${why}: ${output}`));
      const timer = setTimeout(() => fail("timed out attaching"), attachTimeoutMs);
      child.once("exit", () => fail("ended"));
      child.once("error", (error) => fail(error.message));
      child.stderr?.on("data", (chunk: Buffer) => {
        output += chunk.toString();
        if (!/Process \d+ attached/.test(output)) return;
        clearTimeout(timer);
        resolve();
      });
    });
    return new DiskStall(child, traceFile);
  }

  /** Ends the stall. Rejects if no write was delayed, because the test then exercised nothing. */
  async end(): Promise<void> {
    this.#child.kill("SIGTERM");
    await this.#exited;
    const trace = existsSync(this.#traceFile) ? readFileSync(this.#traceFile, "utf8") : "";
    if (!/^\d+ +(p?write|fsync|fdatasync)/m.test(trace)) throw new Error("nothing was written to the files");
  }

  /**
   * Kills strace. Call instead of `end` after killing the traced process; otherwise strace and the process
   * deadlock on the delayed call.
   */
  async abandon(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#exited;
  }
}
