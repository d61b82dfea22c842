/** Runs SeaweedFS as an S3 server in a child process. */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { exec, killOnExit } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { tool } from "../../framework/tools.ts";

export const s3Keys = { accessKey: "suite", secretKey: "secret-of-the-suite" };

/** By default, a gRPC port is 10,000 above its HTTP port, where an outgoing connection may occupy it. */
const portFlags = ["s3", "master", "volume", "filer"].flatMap((name) => [
  `${name}.port`,
  `${name}.port.grpc`,
]);

export class Seaweed {
  readonly s3Port: number;
  readonly #binary: string;
  readonly #dir: string;
  readonly #arguments: readonly string[];
  #child: ChildProcess | undefined;

  private constructor(binary: string, dir: string, ports: readonly number[], more: readonly string[]) {
    this.s3Port = ports[0]!;
    this.#binary = binary;
    this.#dir = dir;
    mkdirSync(join(dir, "data"), { recursive: true });
    const config = join(dir, "s3.json");
    const identity = { name: "suite", credentials: [s3Keys], actions: ["Admin", "Read", "Write", "List"] };
    writeFileSync(config, JSON.stringify({ identities: [identity] }));
    this.#arguments = [
      "server",
      `-dir=${join(dir, "data")}`,
      "-ip=127.0.0.1",
      "-ip.bind=127.0.0.1",
      ...portFlags.map((flag, at) => `-${flag}=${ports[at]}`),
      "-s3",
      "-s3.port.iceberg=0",
      `-s3.config=${config}`,
      ...more,
    ];
  }

  static async start(dir: string, moreArguments: readonly string[] = []): Promise<Seaweed> {
    const ports = [];
    while (ports.length < portFlags.length) ports.push(await freePort());
    const server = new Seaweed(await weed(), dir, ports, moreArguments);
    await server.start();
    return server;
  }

  async start(): Promise<void> {
    const log = openSync(join(this.#dir, "log"), "a");
    const child = spawn(this.#binary, this.#arguments, { cwd: this.#dir, stdio: ["ignore", log, log] });
    closeSync(log);
    killOnExit(child);
    this.#child = child;
    await eventually("SeaweedFS listens", () => isListening(this.s3Port), {
      timeoutMs: 60_000,
      intervalMs: 50,
    });
  }

  async kill(): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = new Promise((resolve) => child.once("exit", resolve));
    child.kill("SIGKILL");
    await ended;
  }
}

/** Prefers a `weed` binary on the PATH (for example from conda-forge), which avoids a long build. */
async function weed(): Promise<string> {
  const found = await exec("weed", ["version"]).catch(() => undefined);
  return found?.status === 0 ? "weed" : tool("weed");
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ port, host: "127.0.0.1" });
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}
