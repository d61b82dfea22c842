/** A disk that can lose its power: a mounted file system that knows what a real one would have kept. DESIGN.md says more. */
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Random } from "../../support/random.ts";
import type { ServerProcess } from "../../support/server-process.ts";
import { goProgram } from "../../support/tools.ts";

/** How many losses took something with them: content of files, or changes of names. */
export interface Took {
  files: number;
  names: number;
  nothing: number;
}

export const newTook = (): Took => ({ files: 0, names: 0, nothing: 0 });

export const tookText = ({ files, names, nothing }: Took): string =>
  `writes were lost ${files} times, names ${names} times, nothing ${nothing} times`;

export interface PowerDiskOptions {
  /** A server's folder: its `data` becomes a link to the disk. Exists. */
  readonly folder: string;
  readonly random: Random;
  /** What is on the disk at first. Default nothing. */
  readonly from?: string | undefined;
  /** Syncs of files and folders with such a name do nothing. */
  readonly ignoreSyncs?: string | undefined;
  readonly took: Took;
}

/** When the power is lost: after so many changes to the disk, or after a time if that is sooner. */
export interface Moment {
  readonly changes: number;
  readonly ms: number;
}

export class PowerDisk {
  readonly #options: PowerDiskOptions;
  #process: ChildProcess | undefined;
  #answers: AsyncIterator<string> | undefined;
  #left: string | undefined;
  #losses = 0;

  constructor(options: PowerDiskOptions) {
    this.#options = options;
    this.#left = options.from;
  }

  /** The folder with what was left by the last loss. */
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

  /** Turns the power on, with what is left, unless it is on. */
  async on(): Promise<void> {
    if (this.#process !== undefined) return;
    const { folder: dir, ignoreSyncs } = this.#options;
    const program = await goProgram("test/suites/power/disk");
    const args = [
      ...(this.#left === undefined ? [] : ["--from", this.#left]),
      ...(ignoreSyncs === undefined ? [] : ["--ignore-syncs", ignoreSyncs]),
    ];
    // It ends with its standard input, also when this process is killed.
    this.#process = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
    this.#answers = createInterface({ input: this.#process.stdout! })[Symbol.asyncIterator]();
    const mountPoint = await this.#answer(/^on (.+)$/);
    const link = join(dir, "data");
    rmSync(link, { force: true });
    symlinkSync(mountPoint[1]!, link);
  }

  /**
   * Only kills the server, at such a moment. The next one finds all that was written, synced or not: before it relies on that
   * it has to sync it.
   */
  async outlive(server: ServerProcess, { changes, ms }: Moment): Promise<void> {
    await this.#ask(`cut ${changes} ${ms}`, /^off \d+$/);
    server.signal("SIGKILL");
    await this.#ask("go on", /^on$/);
    await server.exited;
  }

  /** Takes the power away under a server, which does not live on. Gives the changes to the disk since it was turned on. */
  async lose(server: ServerProcess, { changes, ms }: Moment): Promise<number> {
    const { folder: dir, random, from, took } = this.#options;
    const [, made] = await this.#ask(`cut ${changes} ${ms}`, /^off (\d+)$/);
    // It waits for its disk, and must not see that the disk is gone.
    server.signal("SIGKILL");
    await this.#ask("break", /^broken$/);
    await server.exited;
    const left = join(dir, `left-${++this.#losses}`);
    const [, files, names] = await this.#ask(`leave ${random.next()} ${left}`, /^left (\d+) (\d+)$/);
    if (Number(files) > 0) took.files++;
    if (Number(names) > 0) took.names++;
    if (Number(files) + Number(names) === 0) took.nothing++;
    if (this.#left !== undefined && this.#left !== from) rmSync(this.#left, { recursive: true, force: true });
    this.#left = left;
    await this.off();
    return Number(made);
  }

  /** The disk is not needed any more. */
  async off(): Promise<void> {
    const running = this.#process;
    this.#process = undefined;
    if (running === undefined || running.exitCode !== null) return;
    const ended = new Promise((resolve) => running.once("exit", resolve));
    running.stdin?.end();
    await ended;
  }

  #ask(command: string, expected: RegExp): Promise<RegExpExecArray> {
    this.#process?.stdin?.write(`${command}\n`);
    return this.#answer(expected);
  }

  async #answer(expected: RegExp): Promise<RegExpExecArray> {
    const { value } = (await this.#answers?.next()) ?? {};
    const match = expected.exec(value ?? "");
    if (match === null) throw new Error(`the disk answered ${value ?? "nothing"}, expected ${expected}`);
    return match;
  }
}

/** Why there can be no such disk here, or undefined if there can. */
export function whyNoPowerDisk(): string | undefined {
  return existsSync("/dev/fuse") ? undefined : "there is no /dev/fuse: it takes Linux with FUSE";
}
