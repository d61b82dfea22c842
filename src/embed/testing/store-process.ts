/** Another process of an application that embeds a store. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { scratchDir } from "../../../test/framework/scratch.ts";
import type { EtcdOptions } from "../etcd.ts";

const child = fileURLToPath(new URL("store-child.ts", import.meta.url));
export const isDeno = process.versions["deno"] !== undefined;

const root = scratchDir("sharing");
export const newDir = (): string => mkdtempSync(join(root, "test-"));
/** Returns a path that does not exist yet. */
export const newDataDir = (): string => join(newDir(), "data");

export interface ProcessOptions {
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Default: all. */
  readonly denoPermissions?: readonly string[];
  /** A command that runs the runtime, such as `unshare`. */
  readonly wrapper?: readonly string[];
}

interface Outcome {
  readonly value?: unknown;
  readonly error?: Pick<Error, "name" | "message">;
}

export class StoreProcess implements AsyncDisposable {
  /** Resolves with the exit status, or null after a signal. */
  readonly exited: Promise<number | null>;
  readonly #child: ChildProcess;
  readonly #pending = new Map<number, (outcome: Outcome) => void>();

  constructor({ cwd, env, denoPermissions = ["-A"], wrapper = [] }: ProcessOptions = {}) {
    const flags = isDeno ? ["run", "--no-check", "--no-prompt", ...denoPermissions] : [];
    const [command, ...args] = [...wrapper, process.execPath, ...flags, child];
    this.#child = spawn(command!, args, {
      cwd,
      env: { ...process.env, ...env },
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.exited = once(this.#child, "exit").then(([status]) => status);

    createInterface({ input: this.#child.stdout! }).on("line", (line) => {
      const [id, outcome] = JSON.parse(line) as [number, Outcome];
      this.#pending.get(id)!(outcome);
    });
  }

  /**
   * Resolves when the process has the globals `etcd`, `client`, `kv`, and `fatal`, a promise of `onFatal`.
   */
  static async start(options: EtcdOptions, processOptions?: ProcessOptions): Promise<StoreProcess> {
    const started = new StoreProcess(processOptions);
    const code = `
      const { promise, resolve } = Promise.withResolvers();
      globalThis.fatal = promise;
      globalThis.etcd = await Etcd.start({ ...${JSON.stringify(options)}, onFatal: resolve });
      globalThis.client = etcd.client;
      globalThis.kv = client.kv;`;

    await started.run(code).catch(async (error: unknown) => {
      await started.kill();
      throw error;
    });
    return started;
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** Runs the body of an async function. Rejects with the name and the message of its error. */
  async run<T = unknown>(code: string): Promise<T> {
    const id = this.#pending.size;
    const outcome = new Promise<Outcome>((resolve) => this.#pending.set(id, resolve));
    this.#child.stdin!.write(`${JSON.stringify([id, code])}\n`);

    const { value, error } = await outcome;
    if (error) throw Object.assign(new Error(), error);
    return value as T;
  }

  /** Resolves with whether the server runs in this process. */
  isHolder(): Promise<boolean> {
    return this.run("try { return etcd.metrics() !== '' } catch { return false }");
  }

  /** Lets the process end by itself. */
  end(): Promise<number | null> {
    this.#child.stdin!.end();
    return this.exited;
  }

  /** Deno's `ChildProcess.kill` sends only the first signal. */
  signal(name: NodeJS.Signals): void {
    const isRunning = this.#child.exitCode === null && this.#child.signalCode === null;
    if (isRunning) process.kill(this.pid, name);
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.exited;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}
