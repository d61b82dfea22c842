/**
 * Runs etclite, or any server that accepts etcd's flags, as a child process. Its data and output are stored
 * in a directory that the caller provides.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { killOnExit } from "./exec.ts";
import { httpGet } from "./http.ts";
import { freePort } from "./ports.ts";

export interface ServerOptions {
  readonly binary: string;
  /** Arguments that precede the flags, such as the script for a JavaScript runtime. */
  readonly leadingArgs?: readonly string[];
  /** Directory for `data` and `log`. Created if missing. */
  readonly dir: string;
  /** Allocated if omitted. Pass the same ports on restart so that clients can reconnect. */
  readonly clientPort?: number;
  readonly peerPort?: number;
  readonly flags?: readonly string[];
  /**
   * Replace the default flags, which describe a cluster of one. They must specify the same ports and `data`.
   */
  readonly baseFlags?: readonly string[];
  /** Replaces the default flags. The file must specify the same ports and the `data` subdirectory. */
  readonly configFile?: string;
  readonly env?: NodeJS.ProcessEnv;
}

export interface ServerExit {
  readonly status: number | null;
  readonly signal: string | null;
}

export class ServerProcess {
  readonly clientPort: number;
  readonly peerPort: number;
  readonly url: string;
  readonly dataDir: string;
  readonly logFile: string;
  /** `performance.now()` when the process was spawned. */
  readonly startedAt: number;
  readonly exited: Promise<ServerExit>;
  exit: ServerExit | undefined;
  readonly #child: ChildProcess;

  constructor(options: Required<Pick<ServerOptions, "clientPort" | "peerPort">> & ServerOptions) {
    this.clientPort = options.clientPort;
    this.peerPort = options.peerPort;
    this.url = `http://127.0.0.1:${this.clientPort}`;
    this.dataDir = join(options.dir, "data");
    this.logFile = join(options.dir, "log");
    mkdirSync(options.dir, { recursive: true });
    const log = openSync(this.logFile, "a");
    this.startedAt = performance.now();
    this.#child = spawn(options.binary, this.#arguments(options), {
      stdio: ["ignore", log, log],
      env: options.env ?? cleanEnvironment(),
    });
    closeSync(log);
    killOnExit(this.#child);
    this.exited = new Promise((resolve) => {
      const end = (exit: ServerExit) => {
        this.exit ??= exit;
        resolve(this.exit);
      };
      this.#child.once("exit", (status, signal) => end({ status, signal }));
      this.#child.once("error", (error) => end({ status: null, signal: String(error) }));
    });
  }

  static async start(options: ServerOptions): Promise<ServerProcess> {
    const clientPort = options.clientPort ?? (await freePort());
    const peerPort = options.peerPort ?? (await freePort());
    return new ServerProcess({ ...options, clientPort, peerPort });
  }

  /** Starts a server and waits until it is healthy. */
  static async ready(options: ServerOptions): Promise<ServerProcess> {
    const server = await ServerProcess.start(options);
    await server.ready();
    return server;
  }

  #arguments({
    configFile,
    baseFlags = this.#ownFlags(),
    leadingArgs: args = [],
    flags = [],
  }: ServerOptions): string[] {
    if (configFile !== undefined) return [...args, `--config-file=${configFile}`, ...flags];
    return [...args, ...baseFlags, ...flags];
  }

  #ownFlags(): string[] {
    const peer = `http://127.0.0.1:${this.peerPort}`;
    return [
      "--name=suite",
      `--data-dir=${this.dataDir}`,
      `--listen-client-urls=${this.url}`,
      `--advertise-client-urls=${this.url}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=suite=${peer}`,
    ];
  }

  get pid(): number {
    return this.#child.pid as number;
  }

  /**
   * Polls /health and resolves to the milliseconds since the process was spawned. Rejects with the tail of
   * the log if the server exits or `timeoutMs` elapses.
   */
  async ready(timeoutMs = 60_000, intervalMs = 1): Promise<number> {
    const sinceMs = performance.now();
    while (this.exit === undefined) {
      const response = await httpGet(this.clientPort, "/health", 1_000).catch(() => undefined);
      if (response?.status === 200 && /"health":\s*"?true/.test(response.body)) {
        return performance.now() - this.startedAt;
      }
      if (performance.now() - sinceMs > timeoutMs) {
        throw new Error(`the server was not healthy within ${timeoutMs} ms\n${this.logTail()}`);
      }
      await new Promise((resolve) => setTimeout(resolve, intervalMs));
    }
    throw new Error(
      `the server exited (${describeExit(this.exit)}) before it was healthy\n${this.logTail()}`,
    );
  }

  /**
   * Waits until the server log matches `pattern`. Rejects with the tail of the log if the server exits or
   * `timeoutMs` elapses.
   */
  async logged(pattern: RegExp, timeoutMs = 60_000): Promise<void> {
    const sinceMs = performance.now();
    while (!pattern.test(this.log())) {
      const waitedMs = performance.now() - sinceMs;
      if (this.exit !== undefined || waitedMs > timeoutMs)
        throw new Error(`the log does not match ${pattern} after ${waitedMs} ms\n${this.logTail()}`);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.exited;
  }

  /**
   * Sends SIGTERM and resolves to the shutdown time in milliseconds. After `timeoutMs`, sends SIGKILL and
   * rejects.
   */
  async stop(timeoutMs = 20_000): Promise<number> {
    const started = performance.now();
    this.#child.kill("SIGTERM");
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), timeoutMs);
    const exit = await this.exited;
    clearTimeout(timer);
    if (exit.signal === "SIGKILL")
      throw new Error(`the server did not exit within ${timeoutMs} ms of SIGTERM`);
    return performance.now() - started;
  }

  /** Resident set size in bytes (Linux only). */
  residentBytes(): number {
    return this.#memory("VmRSS");
  }

  /** The highest resident set size so far, in bytes (Linux only). */
  peakResidentBytes(): number {
    return this.#memory("VmHWM");
  }

  /**
   * Resident bytes excluding file-backed pages, such as the binary's, which the kernel can evict (Linux
   * only).
   */
  anonymousBytes(): number {
    return this.#memory("RssAnon");
  }

  #memory(what: string): number {
    const match = new RegExp(`^${what}:\\s+(\\d+) kB`, "m").exec(
      readFileSync(`/proc/${this.pid}/status`, "utf8"),
    );
    if (!match) throw new Error(`no ${what}`);
    return Number(match[1]) * 1024;
  }

  /** CPU time of all threads in seconds (Linux only; assumes 100 ticks per second). */
  cpuSeconds(): number {
    return cpuSecondsOf(this.pid);
  }

  /**
   * Bytes that the process has caused to be written to storage (Linux only). They omit dirty pages that it
   * has discarded again, by deleting or truncating their file.
   */
  writtenBytes(): number {
    const io = readFileSync(`/proc/${this.pid}/io`, "utf8");
    const counter = (name: string) => Number(new RegExp(`^${name}: (\\d+)`, "m").exec(io)![1]);
    return counter("write_bytes") - counter("cancelled_write_bytes");
  }

  log(): string {
    return existsSync(this.logFile) ? readFileSync(this.logFile, "utf8") : "";
  }

  logTail(lines = 15): string {
    return this.log().trimEnd().split("\n").slice(-lines).join("\n");
  }
}

/**
 * Returns this process's environment without the variables that configure etcd, etcdctl or Bun's engine and
 * allocator.
 */
export function cleanEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(ETCD|ETCDCTL|BUN_JSC|BUN_GC|MIMALLOC)_/.test(name)),
  );
}

/** @see ServerProcess.cpuSeconds */
export function cpuSecondsOf(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

export function describeExit(exit: ServerExit): string {
  return exit.signal === null ? `status ${exit.status}` : `signal ${exit.signal}`;
}
