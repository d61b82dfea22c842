/** Runs a temporary PostgreSQL server, using the binaries from Debian's `postgresql` package. */
import { type ChildProcess, spawn } from "node:child_process";
import { chownSync, existsSync, readdirSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { killOnExit, mustExec } from "../test/support/exec.ts";
import { freePort } from "../test/support/ports.ts";
import { scratchDir } from "../test/support/scratch.ts";
import { sleep } from "./context.ts";

const debianDir = "/usr/lib/postgresql";

export class Postgres {
  readonly #child: ChildProcess;
  readonly #port: number;
  #databases = 0;

  private constructor(child: ChildProcess, port: number) {
    this.#child = child;
    this.#port = port;
  }

  /** Starts a server with its data under `dir`. Returns undefined if PostgreSQL is not installed. */
  static async start(dir: string): Promise<Postgres | undefined> {
    const version = existsSync(debianDir) ? readdirSync(debianDir).sort().at(-1) : undefined;
    if (version === undefined) return undefined;
    const binaryPath = (name: string) => join(debianDir, version, "bin", name);
    const workDir = scratchDir("postgres", { dir });
    const prefix = await unprivilegedPrefix(workDir);
    const run = (...extra: readonly string[]) => [...prefix, ...extra] as [string, ...string[]];
    const [first, ...rest] = run(
      binaryPath("initdb"),
      "-D",
      join(workDir, "data"),
      "-U",
      "kine",
      "-A",
      "trust",
    );
    await mustExec(first, rest, { timeoutMs: 600_000 });
    const port = await freePort();
    const [server, ...flags] = run(
      ...[binaryPath("postgres"), "-D", join(workDir, "data"), "-k", workDir],
      ...["-h", "127.0.0.1", "-p", String(port)],
    );
    const child = spawn(server, flags, { stdio: "ignore" });
    killOnExit(child);
    await waitForPort(port);
    return new Postgres(child, port);
  }

  /** Returns the URL of a database that does not exist yet. */
  newDatabase(): string {
    return `postgres://kine@127.0.0.1:${this.#port}/bench${++this.#databases}?sslmode=disable`;
  }

  async stop(): Promise<void> {
    const exited = new Promise((resolve) => this.#child.once("exit", resolve));
    this.#child.kill("SIGINT"); // Fast shutdown, which does not wait for clients.
    await exited;
  }
}

/**
 * PostgreSQL does not run as root. When running as root, transfers `dir` to the `postgres` user and returns a
 * command prefix that switches to that user.
 */
async function unprivilegedPrefix(dir: string): Promise<string[]> {
  if (process.getuid?.() !== 0) return [];
  const id = async (flag: string) => Number((await mustExec("id", [flag, "postgres"])).stdout);
  chownSync(dir, await id("-u"), await id("-g"));
  return ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"];
}

/** Waits up to a minute for a local port to accept connections. */
export async function waitForPort(port: number): Promise<void> {
  for (let triesLeft = 600; triesLeft > 0; triesLeft--) {
    const isOpen = await new Promise<boolean>((resolve) => {
      const socket = connect({ port, host: "127.0.0.1" });
      socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
      socket.once("connect", () => socket.destroy());
    });
    if (isOpen) return;
    await sleep(100);
  }
  throw new Error(`port ${port} did not accept connections within a minute`);
}
