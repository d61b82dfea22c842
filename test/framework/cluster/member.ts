/** A member of a test cluster: a server process that keeps its name, ports and directory across restarts. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../ports.ts";
import { cleanEnvironment, type ServerOptions, ServerProcess } from "../server-process.ts";
import { sourceCommand } from "../source-server.ts";
import { TestClient } from "../test-client.ts";
import type { SmallDisk } from "./small-disk.ts";

export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface MemberOptions {
  /** The parent of the member's directory. */
  readonly dir: string;
  /** etclite or etcd. By default, etclite runs from source. */
  readonly binary?: string | undefined;
  /** The URLs that have the scheme `https`. The certificates must be set by flags. */
  readonly tls?: { readonly clients?: boolean; readonly peers?: boolean } | undefined;
}

/** Generous enough for a loaded host. */
const timeoutMs = 90_000;
/** Faster polling takes CPU time away from a starting member. */
const pollIntervalMs = 50;

export class ClusterMember {
  readonly name: string;
  readonly clientPort: number;
  /** The port on which the member listens for peers. */
  peerPort: number;
  /** The port of a proxy that the member advertises instead of `peerPort`. */
  proxyPort: number | undefined;
  /** The binary that the next start runs. */
  binary: string | undefined;
  server: ServerProcess | undefined;
  isPaused = false;
  /** Additional environment variables for every start. */
  env: Readonly<Record<string, string>> = {};
  /** The dedicated file system for the member's data, if any. */
  disk: SmallDisk | undefined;
  readonly client: TestClient;
  readonly #dir: string;
  readonly #tls: MemberOptions["tls"];

  private constructor(
    name: string,
    { dir, binary, tls }: MemberOptions,
    clientPort: number,
    peerPort: number,
  ) {
    this.name = name;
    this.clientPort = clientPort;
    this.peerPort = peerPort;
    this.binary = binary;
    this.#dir = join(dir, name);
    this.#tls = tls;
    this.client = new TestClient(this.url);
    mkdirSync(this.#dir, { recursive: true });
  }

  /** Allocates the ports, but does not start the member. */
  static async create(name: string, options: MemberOptions): Promise<ClusterMember> {
    return new ClusterMember(name, options, await freePort(), await freePort());
  }

  get url(): string {
    return urlOf(this.clientPort, this.#tls?.clients);
  }

  /** The advertised peer URL. */
  get peerUrl(): string {
    return urlOf(this.proxyPort ?? this.peerPort, this.#tls?.peers);
  }

  get dataDir(): string {
    return join(this.#dir, "data");
  }

  get isUp(): boolean {
    return this.server !== undefined && this.server.exit === undefined;
  }

  get isServing(): boolean {
    return this.isUp && !this.isPaused;
  }

  /** Starts the process with flags for its name, directory and URLs, followed by `flags`. */
  start(flags: readonly string[], env: Readonly<Record<string, string>> = {}): void {
    const baseFlags = Object.entries(this.#identity()).map(([key, value]) => `--${key}=${value}`);
    this.#spawn({ baseFlags, flags, env });
  }

  /** Starts the process from a YAML file. As in etcd, `initialCluster` only matters on the first start. */
  startFromFile(initialCluster: string, state: "new" | "existing", settings: Settings = {}): void {
    const configFile = join(this.#dir, "etcd.yml");
    const values = {
      ...this.#identity(),
      "initial-cluster": initialCluster,
      "initial-cluster-token": "process-cluster",
      "initial-cluster-state": state,
      ...settings,
    };
    const lines = Object.entries(values).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`);
    mkdirSync(this.#dir, { recursive: true });
    writeFileSync(configFile, lines.join(""));
    this.#spawn({ configFile });
  }

  #identity(): Settings {
    return {
      name: this.name,
      "data-dir": this.dataDir,
      "listen-client-urls": this.url,
      "advertise-client-urls": this.url,
      "listen-peer-urls": urlOf(this.peerPort, this.#tls?.peers),
      "initial-advertise-peer-urls": this.peerUrl,
    };
  }

  #spawn(options: Pick<ServerOptions, "baseFlags" | "flags" | "env" | "configFile">): void {
    const { binary, clientPort, peerPort } = this;
    const command = binary === undefined ? sourceCommand() : { binary };
    this.isPaused = false;
    const env = { ...cleanEnvironment(), ...this.env, ...options.env };
    this.server = new ServerProcess({ ...command, ...options, env, dir: this.#dir, clientPort, peerPort });
  }

  /** Resolves when the member is healthy. Rejects with the tail of its log if it exits first. */
  async ready(withinMs = timeoutMs): Promise<void> {
    await this.server!.ready(withinMs, pollIntervalMs);
  }

  /** Resolves to the exit status, or to null if a signal terminated the process. */
  get exited(): Promise<number | null> {
    return this.server!.exited.then(({ status }) => status);
  }

  /** Sends SIGTERM and resolves to the exit status. */
  async stop(): Promise<number | null> {
    await this.server!.stop(timeoutMs);
    return this.exited;
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    this.isPaused = false;
    await this.server?.kill();
  }

  /** Sends a non-fatal signal. Avoids `child.kill()`, after which Deno considers the process exited. */
  signal(signal: NodeJS.Signals): void {
    process.kill(this.server!.pid, signal);
  }

  pause(): void {
    this.isPaused = true;
    this.server?.signal("SIGSTOP");
  }

  resume(): void {
    this.isPaused = false;
    this.server?.signal("SIGCONT");
  }

  /** The server log of all starts. */
  log(): string {
    return this.server?.log() ?? "";
  }

  /**
   * Calls the JSON gateway, for tests that are not about elections: unlike `client`, it retries after
   * timeouts and leader changes. Rejects with the server's error message.
   */
  async post<T = Record<string, unknown>>(path: string, request: unknown = {}): Promise<T> {
    const endMs = performance.now() + timeoutMs;
    for (const body = JSON.stringify(request); ; await new Promise((resolve) => setTimeout(resolve, 20))) {
      const signal = AbortSignal.timeout(timeoutMs);
      const response = await fetch(`${this.url}/v3/${path}`, { method: "POST", body, signal });
      const result = (await response.json()) as T & { message?: string };
      if (response.ok) return result;
      const { message = `status ${response.status}` } = result;
      const isTransient = /request timed out|leader changed|no leader/.test(message);
      if (!isTransient || performance.now() > endMs) throw new Error(message);
    }
  }

  postPut(key: string, value: string): Promise<unknown> {
    return this.post("kv/put", { key: btoa(key), value: btoa(value) });
  }
}

const urlOf = (port: number, hasTls = false): string => `${hasTls ? "https" : "http"}://127.0.0.1:${port}`;
