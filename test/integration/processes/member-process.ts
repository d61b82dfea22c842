/**
 * Runs cluster members as child processes from source, for tests that need several members and access to
 * their files.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { killOnExit } from "../../support/exec.ts";
import { freePort } from "../../support/ports.ts";
import { cleanEnvironment } from "../../support/server-process.ts";
import { defaultMain } from "../../support/source-server.ts";

const deno = process.versions["deno"] === undefined ? [] : ["run", "-A", "--no-check"];

/** Timeout for any condition, generous enough for a loaded host. */
const waitTimeoutMs = 90_000;

export interface MemberOptions {
  readonly name: string;
  /** Directory for the member's data and server log. */
  readonly dir: string;
  /** An alternative server binary that accepts etcd's flags. */
  readonly binary?: string | undefined;
  readonly clientPort: number;
  readonly peerPort: number;
}

/** A cluster member. It keeps its ports and directory across restarts. */
export class MemberProcess {
  readonly name: string;
  readonly url: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  readonly #binary: string | undefined;
  readonly #logFile: string;
  #child: ChildProcess | undefined;
  #ended: Promise<number | null> = Promise.resolve(null);

  constructor({ name, dir, binary, clientPort, peerPort }: MemberOptions) {
    this.name = name;
    this.#binary = binary;
    this.url = `http://127.0.0.1:${clientPort}`;
    this.peerUrl = `http://127.0.0.1:${peerPort}`;
    this.dataDir = join(dir, name);
    this.#logFile = join(dir, `${name}.log`);
    mkdirSync(dir, { recursive: true });
  }

  start(flags: readonly string[], env: Readonly<Record<string, string>> = {}): void {
    const log = openSync(this.#logFile, "a");
    const own = [
      `--name=${this.name}`,
      `--data-dir=${this.dataDir}`,
      `--listen-client-urls=${this.url}`,
      `--advertise-client-urls=${this.url}`,
      `--listen-peer-urls=${this.peerUrl}`,
      `--initial-advertise-peer-urls=${this.peerUrl}`,
    ];
    const command = this.#binary === undefined ? [process.execPath, ...deno, defaultMain] : [this.#binary];
    const child = spawn(command[0] as string, [...command.slice(1), ...own, ...flags], {
      stdio: ["ignore", log, log],
      env: { ...cleanEnvironment(), ...env },
    });
    closeSync(log);
    killOnExit(child);
    this.#child = child;
    this.#ended = new Promise((resolve) => child.once("exit", (status) => resolve(status)));
  }

  /** Resolves to the exit status when the process exits. */
  get ended(): Promise<number | null> {
    return this.#ended;
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<number | null> {
    this.#child?.kill(signal);
    return await this.#ended;
  }

  /** Sends a non-fatal signal. Avoids `child.kill()`, after which Deno considers the process exited. */
  signal(signal: NodeJS.Signals): void {
    process.kill(this.#child!.pid!, signal);
  }

  log(): string {
    return readFileSync(this.#logFile, "utf8");
  }

  /**
   * Calls the JSON gateway, retrying on timeouts, leader changes and loss of the leader. Rejects with the
   * server's error message.
   */
  async call<T = Record<string, unknown>>(path: string, body: unknown = {}): Promise<T> {
    const endMs = performance.now() + waitTimeoutMs;
    for (;;) {
      try {
        return await this.#callOnce<T>(path, body);
      } catch (error) {
        const isTransient = /request timed out|leader changed|no leader/.test((error as Error).message);
        if (!isTransient || performance.now() > endMs) throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  async #callOnce<T>(path: string, body: unknown): Promise<T> {
    const response = await fetch(`${this.url}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(waitTimeoutMs),
    });
    const result = (await response.json()) as T & { message?: string };
    if (!response.ok) throw new Error(result.message ?? `status ${response.status}`);
    return result;
  }

  put(key: string, value: string): Promise<unknown> {
    return this.call("kv/put", { key: btoa(key), value: btoa(value) });
  }

  /** Resolves when the member is healthy. */
  ready(): Promise<void> {
    return until(`${this.name} is healthy`, async () => {
      const response = await fetch(`${this.url}/health`, { signal: AbortSignal.timeout(10_000) });
      return (await response.text()).includes("true");
    }).catch((error: Error) => {
      throw new Error(`${error.message}\n${this.log().split("\n").slice(-15).join("\n")}`);
    });
  }
}

export interface ClusterOptions {
  readonly dir: string;
  readonly size: number;
  readonly flags?: readonly string[];
}

/** Starts a cluster and waits until all members are healthy. */
export async function startCluster({ dir, size, flags = [] }: ClusterOptions): Promise<MemberProcess[]> {
  const members: MemberProcess[] = [];
  for (let i = 0; i < size; i++) {
    const name = `m${i}`;
    members.push(new MemberProcess({ name, dir, clientPort: await freePort(), peerPort: await freePort() }));
  }
  const all = flagsOf(members, flags);
  for (const member of members) member.start(all);
  await Promise.all(members.map((member) => member.ready()));
  return members;
}

export function flagsOf(members: readonly MemberProcess[], more: readonly string[] = []): string[] {
  return [`--initial-cluster=${members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",")}`, ...more];
}

/** Waits for a leader and returns it. */
export async function leaderOf(members: readonly MemberProcess[]): Promise<MemberProcess> {
  let found: MemberProcess | undefined;
  await until("a leader is elected", async () => {
    for (const member of members) {
      const { header, leader } = await member.call<{ header: { member_id: string }; leader: string }>(
        "maintenance/status",
      );
      if (header.member_id === leader) found = member;
    }
    return found !== undefined;
  });
  return found!;
}

/** Polls until a condition is true. An exception counts as false. */
export async function until(
  what: string,
  condition: () => Promise<boolean> | boolean,
  timeoutMs = waitTimeoutMs,
): Promise<void> {
  const endMs = performance.now() + timeoutMs;
  let last: unknown;
  // Frequent polls take CPU time away from the members.
  for (let delayMs = 20; ; delayMs = Math.min(delayMs + 10, 150)) {
    try {
      if (await condition()) return;
    } catch (error) {
      last = error;
    }
    if (performance.now() > endMs) throw new Error(`timed out waiting until ${what}`, { cause: last });
    await new Promise((resolve) => setTimeout(resolve, delayMs));
  }
}
