/**
 * Simulates power failures with a FUSE file system that tracks what a real disk would have persisted. See
 * DESIGN.md.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { Random } from "../../framework/random.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { buildGoBinary } from "../../framework/tools.ts";
import { readThreads } from "./threads.ts";

/** Number of power failures that lost file contents, directory entries, or nothing. */
export interface LossStats {
  files: number;
  names: number;
  nothing: number;
}

export const createLossStats = (): LossStats => ({ files: 0, names: 0, nothing: 0 });

export const formatLossStats = ({ files, names, nothing }: LossStats): string =>
  `file writes lost ${files} times, directory entries ${names} times, nothing ${nothing} times`;

export interface PowerDiskOptions {
  /** The server's directory, which must exist. Its `data` entry becomes a symlink to the mount point. */
  readonly dir: string;
  readonly random: Random;
  /** Directory with the initial disk contents. The disk is empty by default. */
  readonly from?: string | undefined;
  /** Regular expression. Syncs of files and directories with a matching name have no effect. */
  readonly ignoreSyncs?: string | undefined;
  /** The minimum duration of a sync, also of the one that ends a write with O_DSYNC. The default is 0. */
  readonly syncDelayMs?: number;
  /** The total rate of writes, in bytes per second. There is no limit by default. */
  readonly writeBytesPerSecond?: number;
  /** Makes every lookup and `stat` reach the disk, as on a share. */
  readonly isUncached?: boolean;
  readonly lossStats: LossStats;
}

/** When to cut the power: after `changes` disk operations or `ms` milliseconds, whichever comes first. */
export interface FailurePoint {
  readonly changes: number;
  readonly ms: number;
}

export class PowerDisk {
  readonly #options: PowerDiskOptions;
  #process: ChildProcess | undefined;
  #replies: AsyncIterator<string> | undefined;
  #left: string | undefined;
  #losses = 0;

  constructor(options: PowerDiskOptions) {
    this.#options = options;
    this.#left = options.from;
  }

  /** The directory with the data that survived the last power failure. */
  get left(): string {
    if (this.#left === undefined) throw new Error("the disk was never used");
    return this.#left;
  }

  get isOn(): boolean {
    return this.#process !== undefined;
  }

  get losses(): number {
    return this.#losses;
  }

  /** Mounts the disk with the surviving data, unless it is already mounted. */
  async on(): Promise<void> {
    if (this.#process !== undefined) return;
    const { dir, ignoreSyncs, syncDelayMs = 0, writeBytesPerSecond = 0, isUncached = false } = this.#options;
    const binary = await buildGoBinary("test/robustness/power/disk");
    const args = [
      `--sync-delay=${syncDelayMs}ms`,
      `--write-rate=${writeBytesPerSecond}`,
      `--uncached=${isUncached}`,
      ...(this.#left === undefined ? [] : ["--from", this.#left]),
      ...(ignoreSyncs === undefined ? [] : ["--ignore-syncs", ignoreSyncs]),
    ];
    // The child exits when its stdin closes, so it also exits if this process is killed.
    this.#process = spawn(binary, args, { stdio: ["pipe", "pipe", "inherit"] });
    this.#replies = createInterface({ input: this.#process.stdout! })[Symbol.asyncIterator]();
    const mountPoint = await this.#readReply(/^on (.+)$/);
    const link = join(dir, "data");
    rmSync(link, { force: true });
    symlinkSync(mountPoint[1]!, link);
  }

  /**
   * Kills the server at the given point without losing power. The next server sees unsynced writes too, and
   * must sync them before relying on them.
   */
  async killOnly(server: ServerProcess, { changes, ms }: FailurePoint): Promise<void> {
    await this.#send(`cut ${changes} ${ms}`, /^off \d+$/);
    server.signal("SIGKILL");
    await this.#send("go on", /^on$/);
    await server.exited;
  }

  /**
   * Cuts the power and kills the server. Returns the number of disk operations since the disk was mounted.
   */
  async cutPower(server: ServerProcess, { changes, ms }: FailurePoint): Promise<number> {
    const { dir, random, from, lossStats } = this.#options;
    const [, changeCount] = await this.#send(`cut ${changes} ${ms}`, /^off (\d+)$/);
    // The server is blocked on the disk. Kill it first, so that it never sees an I/O error.
    server.signal("SIGKILL");
    await this.#send("break", /^broken$/);
    await server.exited;
    const left = join(dir, `left-${++this.#losses}`);
    const [, files, names] = await this.#send(`leave ${random.next()} ${left}`, /^left (\d+) (\d+)$/);
    if (Number(files) > 0) lossStats.files++;
    if (Number(names) > 0) lossStats.names++;
    if (Number(files) + Number(names) === 0) lossStats.nothing++;
    if (this.#left !== undefined && this.#left !== from) rmSync(this.#left, { recursive: true, force: true });
    this.#left = left;
    await this.off();
    return Number(changeCount);
  }

  /**
   * Makes all operations wait until `resume`. A process can be killed during that wait, unless the disk had
   * already received the operation.
   */
  async suspend(): Promise<void> {
    const running = this.#process!;
    running.kill("SIGSTOP");
    await eventually("the disk is suspended", () =>
      readThreads(running.pid!, "status").every((status) => /^State:\tT/m.test(status)),
    );
  }

  resume(): void {
    this.#process?.kill("SIGCONT");
  }

  /** Unmounts the disk. */
  async off(): Promise<void> {
    const running = this.#process;
    this.#process = undefined;
    if (running === undefined || running.exitCode !== null) return;
    const ended = new Promise((resolve) => running.once("exit", resolve));
    running.stdin?.end();
    await ended;
  }

  #send(command: string, expected: RegExp): Promise<RegExpExecArray> {
    this.#process?.stdin?.write(`${command}\n`);
    return this.#readReply(expected);
  }

  async #readReply(expected: RegExp): Promise<RegExpExecArray> {
    const { value } = (await this.#replies?.next()) ?? {};
    const match = expected.exec(value ?? "");
    if (match === null) throw new Error(`disk process replied ${value ?? "nothing"}, expected ${expected}`);
    return match;
  }
}

/** Returns why the simulated disk is unavailable on this host, or undefined if it is available. */
export function powerDiskUnsupportedReason(): string | undefined {
  return existsSync("/dev/fuse") ? undefined : "/dev/fuse does not exist; Linux with FUSE is required";
}
