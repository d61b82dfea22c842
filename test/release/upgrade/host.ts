/**
 * A host with one member, a configuration file and a home directory, on which any version can be installed.
 */
import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Settings } from "../../framework/cluster/member.ts";
import { mustExec } from "../../framework/exec.ts";
import { freePortPair } from "../../framework/ports.ts";
import type { Build } from "../../framework/released.ts";
import { cleanEnvironment, type ServerOptions, ServerProcess } from "../../framework/server-process.ts";
import { prepareStartOf } from "./downgrade-step.ts";

/** A binary, or a runtime with the arguments that make it run the sources. */
export type Executable = Pick<Build, "name"> & Pick<ServerOptions, "binary" | "leadingArgs">;

export type Signal = "SIGTERM" | "SIGKILL";

/** On a busy host, a login alone can exceed the clients' defaults. */
export const connectTimeoutMs = 30_000;
const timeoutFlags = [`--dial-timeout=${connectTimeoutMs}ms`, "--command-timeout=1m"];

export class Host {
  readonly name: string;
  readonly dir: string;
  /** The client port. As `init` requires, the peer port is the next one. */
  readonly port: number;
  /** The version that commands and the next start use. */
  installed: Executable;
  /** For `ctl` on a host without the context that `init` and `join` write. */
  ctlFlags: { endpoints?: string; user?: string } = {};
  #server: ServerProcess | undefined;
  /** The length of the server log before the last start. */
  #logOffset = 0;

  private constructor(name: string, dir: string, port: number, installed: Executable) {
    this.name = name;
    this.dir = dir;
    this.port = port;
    this.installed = installed;
    mkdirSync(dir, { recursive: true });
  }

  static async create(name: string, parent: string, installed: Executable): Promise<Host> {
    return new Host(name, join(parent, name), await freePortPair(), installed);
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** The default of `init` and `join`. */
  get dataDir(): string {
    return join(this.dir, `${this.name}.etcd`);
  }

  /** The server log since the last start. */
  get log(): string {
    return this.#server!.log().slice(this.#logOffset);
  }

  get #configFile(): string {
    return join(this.dir, "etclite.yml");
  }

  get #env(): NodeJS.ProcessEnv {
    return { ...cleanEnvironment(), HOME: this.dir, XDG_CONFIG_HOME: this.dir };
  }

  async #run(args: readonly string[], input = ""): Promise<string> {
    const options = { cwd: this.dir, env: this.#env, input, timeoutMs: 120_000 };
    const { binary, leadingArgs = [] } = this.installed;
    return (await mustExec(binary, [...leadingArgs, ...args], options)).stdout.trim();
  }

  /** Runs a command as root, and resolves with its output. */
  ctl(...args: string[]): Promise<string> {
    return this.#ctlWith(this.ctlFlags, args);
  }

  utl(...args: string[]): Promise<string> {
    return this.#run(["utl", ...args]);
  }

  async saveSnapshot(endpoint: string, file: string): Promise<void> {
    await this.#ctlWith({ ...this.ctlFlags, endpoints: endpoint }, ["snapshot", "save", file]);
  }

  #ctlWith(flags: Host["ctlFlags"], args: readonly string[]): Promise<string> {
    const own = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    return this.#run(["ctl", ...timeoutFlags, ...own, ...args]);
  }

  /** Resolves with the join token. */
  init(members: readonly Host[], ...flags: string[]): Promise<string> {
    const listed = members.map(({ name, address }) => `${name}=${address}`);
    return this.#run([
      "init",
      ...listed,
      `--name=${this.name}`,
      `--config-file=${this.#configFile}`,
      ...flags,
    ]);
  }

  async join(token: string): Promise<void> {
    await this.#run(["join", `--name=${this.name}`, `--config-file=${this.#configFile}`], token);
  }

  /** Configures this host as the only one of a lost cluster. */
  async initFrom(token: string, ...args: string[]): Promise<void> {
    await this.#run(["init", "--from-token", `--config-file=${this.#configFile}`, ...args], token);
  }

  printToken(): Promise<string> {
    return this.utl("join-token", `--config-file=${this.#configFile}`);
  }

  printBackupKey(): Promise<string> {
    return this.utl("keygen");
  }

  /** Appends to the configuration file. */
  configure(settings: Settings): void {
    const lines = Object.entries(settings).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`);
    appendFileSync(this.#configFile, lines.join(""));
  }

  start(): void {
    prepareStartOf(this.installed.name, this.dataDir);
    this.#logOffset = this.#server?.log().length ?? 0;
    this.#server = new ServerProcess({
      ...this.installed,
      dir: this.dir,
      clientPort: this.port,
      peerPort: this.port + 1,
      configFile: this.#configFile,
      env: this.#env,
    });
  }

  /** Waits until the cluster has no problem, and any one member may stop. */
  async waitUntilHealthy(): Promise<void> {
    await this.ctl("status", "--wait=1m").catch(({ message }: Error) => {
      throw new Error(`${message}\nThe log of ${this.name} ends with:\n${this.#server!.logTail()}`);
    });
  }

  async stop(signal: Signal): Promise<void> {
    assert.equal(this.#server!.exit, undefined, `${this.name} has exited:\n${this.#server!.logTail()}`);
    await (signal === "SIGTERM" ? this.#server!.stop() : this.#server!.kill());
  }

  /** Stops the member, and starts it with `build`. Resolves once the cluster is healthy. */
  async switchTo(build: Executable, signal: Signal): Promise<void> {
    await this.stop(signal);

    this.installed = build;
    this.start();
    await this.waitUntilHealthy();
  }

  /** Replaces this host with an empty one that has `build`. Resolves once the cluster is healthy. */
  async replace(build: Executable, setUp: () => Promise<void>): Promise<void> {
    await this.#server!.kill();
    rmSync(this.dir, { recursive: true });
    mkdirSync(this.dir);

    this.installed = build;
    await setUp();
    this.start();
    await this.waitUntilHealthy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server?.kill();
  }
}
