/** Runs servers and etcdctl over TLS, with certificates generated for the run. */
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { type Issued, TestCa } from "../../../src/transport/testing/test-ca.ts";
import { type ExecResult, exec } from "../../framework/exec.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";

export const host = { dns: ["localhost"], ips: ["127.0.0.1"] };

export class TlsServers {
  readonly dir: string;
  readonly binary: string;
  readonly ca: TestCa;
  readonly #etcdctl: string;
  #servers = 0;

  private constructor(dir: string, binary: string, ca: TestCa, etcdctl: string) {
    this.dir = dir;
    this.binary = binary;
    this.ca = ca;
    this.#etcdctl = etcdctl;
  }

  static async create(dir: string, binary: string): Promise<TlsServers> {
    const world = new TlsServers(dir, binary, await TestCa.create(), await tool("etcdctl"));
    world.put("ca.crt", world.ca.cert);
    world.putPair("server", await world.ca.issue({ organization: "server", ...host }));
    world.putPair("client", await world.ca.issue({ commonName: "client", usage: "client" }));
    return world;
  }

  path(name: string): string {
    return join(this.dir, name);
  }

  put(name: string, contents: string | Uint8Array): string {
    writeFileSync(this.path(`${name}.new`), contents);
    renameSync(this.path(`${name}.new`), this.path(name));
    return this.path(name);
  }

  putPair(name: string, { cert, key }: Issued): void {
    this.put(`${name}.key`, key);
    this.put(`${name}.crt`, cert);
  }

  /** Starts a server and waits until it logs that it is ready. `flags` override the defaults. */
  async start(
    flags: (ports: { client: string; peer: string }) => readonly string[],
    options: { readonly binary?: string; readonly samePortsAs?: ServerProcess; readonly dir?: string } = {},
  ): Promise<ServerProcess> {
    const server = await this.launch(flags, options);
    await this.untilReady(server);
    return server;
  }

  async launch(
    flags: (ports: { client: string; peer: string }) => readonly string[],
    options: { readonly binary?: string; readonly samePortsAs?: ServerProcess; readonly dir?: string } = {},
  ): Promise<ServerProcess> {
    const { freePort } = await import("../../framework/ports.ts");
    const clientPort = options.samePortsAs?.clientPort ?? (await freePort());
    const peerPort = options.samePortsAs?.peerPort ?? (await freePort());
    const dir = options.dir ?? join(this.dir, `server-${++this.#servers}`);
    mkdirSync(dir, { recursive: true });
    return ServerProcess.start({
      binary: options.binary ?? this.binary,
      dir,
      clientPort,
      peerPort,
      flags: flags({ client: `127.0.0.1:${clientPort}`, peer: `127.0.0.1:${peerPort}` }),
    });
  }

  async untilReady(server: ServerProcess): Promise<void> {
    await eventually(
      "the server is ready",
      async () => {
        if (server.exit !== undefined) throw new Error(`the server exited\n${server.logTail()}`);
        return server.log().includes("ready to serve client requests");
      },
      { timeoutMs: 30_000 },
    );
  }

  ctl(endpoint: string, ...args: string[]): Promise<ExecResult> {
    const common = [`--endpoints=${endpoint}`, "--command-timeout=5s", "--dial-timeout=2s"];
    return exec(this.#etcdctl, [...common, ...args], { env: cleanEnvironment(), cwd: this.dir });
  }

  /** etcdctl flags that trust the test CA. */
  get caFlags(): string[] {
    return [`--cacert=${this.path("ca.crt")}`];
  }

  clientFlags(name: string): string[] {
    return [...this.caFlags, `--cert=${this.path(`${name}.crt`)}`, `--key=${this.path(`${name}.key`)}`];
  }
}

/** Returns the parsed server log lines that contain `message`. */
export function linesOf(server: ServerProcess, message: string): Record<string, unknown>[] {
  return server
    .log()
    .split("\n")
    .filter((line) => line.includes(message))
    .map((line) => JSON.parse(line));
}
