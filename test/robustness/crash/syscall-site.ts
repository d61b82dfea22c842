/** The files and processes of one operation of the system call sweep. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { type ExecResult, exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";

export type Errno = keyof typeof constants.errno;

export interface Fault {
  /** A line of the trace of fail-call. */
  readonly call: string;
  readonly errno: Errno;
}

/** A member keeps its name, ports and data directory in all trials. */
export class Member {
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly dataDir: string;
  readonly client: TestClient;

  constructor(name: string, clientPort: number, peerPort: number, dataDir: string) {
    this.name = name;
    this.clientPort = clientPort;
    this.peerPort = peerPort;
    this.dataDir = dataDir;
    this.client = new TestClient(`http://127.0.0.1:${clientPort}`);
  }

  get peerUrl(): string {
    return `http://127.0.0.1:${this.peerPort}`;
  }

  /** The flags that a restore also takes. */
  get identityFlags(): string[] {
    return [
      `--name=${this.name}`,
      `--data-dir=${this.dataDir}`,
      `--initial-advertise-peer-urls=${this.peerUrl}`,
      `--initial-cluster=${this.name}=${this.peerUrl}`,
    ];
  }
}

interface RunOptions {
  /** Whether the process runs under fail-call. */
  readonly isTraced?: boolean;
  /** Default: the binary under test. */
  readonly binary?: string;
}

/** Longer than any retry of a failed read, also on a busy host. */
export const hangMs = 60_000;

export class Site {
  /** Calls below this directory count. Each trial starts with the files that `save` found in it. */
  readonly root: string;
  readonly #dir: string;
  readonly #binary: string;
  readonly #failCall: string;
  readonly #servers: ServerProcess[] = [];
  #fault: Fault | undefined;
  #keptLogs = 0;

  private constructor(dir: string, binary: string, failCall: string) {
    this.root = join(dir, "root");
    this.#dir = dir;
    this.#binary = binary;
    this.#failCall = failCall;
  }

  static async create(dir: string, binary: string, failCall: string): Promise<Site> {
    const site = new Site(dir, binary, failCall);
    mkdirSync(site.root, { recursive: true });
    return site;
  }

  async addMember(name = "n1"): Promise<Member> {
    return new Member(name, await freePort(), await freePort(), join(this.root, name));
  }

  async save(): Promise<void> {
    await this.killAll();
    renameSync(this.root, this.#path("saved"));
  }

  /** Begins a trial, in which `fault` hits the traced process. */
  async reset(fault: Fault | undefined): Promise<void> {
    await this.killAll();
    for (const name of ["root", "logs", "trace", "trace.closed"])
      rmSync(this.#path(name), { recursive: true, force: true });

    await mustExec("cp", ["-a", "--sparse=always", this.#path("saved"), this.root]);
    this.#fault = fault;
  }

  /** The calls of the traced process count, and can fail, only during `work`. */
  async whileTracing<T>(work: () => Promise<T>): Promise<T> {
    writeFileSync(this.#path("trace"), "");
    try {
      return await work();
    } finally {
      renameSync(this.#path("trace"), this.#path("trace.closed"));
    }
  }

  /** The calls during `whileTracing`. */
  calls(): string[] {
    return readFileSync(this.#path("trace.closed"), "utf8").split("\n").slice(0, -1);
  }

  /** Moves the trial's server logs to a directory that later trials leave alone, and returns it. */
  keepLogs(): string {
    const kept = this.#path(`logs.${++this.#keptLogs}`);
    mkdirSync(this.#path("logs"), { recursive: true });
    renameSync(this.#path("logs"), kept);
    return kept;
  }

  /** Each process has its own log. */
  spawn(member: Member, flags: readonly string[], options: RunOptions = {}): ServerProcess {
    const [binary, ...leadingArgs] = this.#command(options);
    const clientUrl = `http://127.0.0.1:${member.clientPort}`;
    const server = new ServerProcess({
      binary: binary!,
      leadingArgs,
      dir: join(this.#path("logs"), `${this.#servers.length}-${member.name}`),
      clientPort: member.clientPort,
      peerPort: member.peerPort,
      baseFlags: [
        ...member.identityFlags,
        `--listen-client-urls=${clientUrl}`,
        `--advertise-client-urls=${clientUrl}`,
        `--listen-peer-urls=${member.peerUrl}`,
      ],
      flags,
    });
    this.#servers.push(server);
    return server;
  }

  /** Runs a subcommand, with `root` as its home directory. */
  async run(args: readonly string[], options: RunOptions & { input?: string } = {}): Promise<ExecResult> {
    const [binary, ...leadingArgs] = this.#command(options);
    const env = { ...cleanEnvironment(), HOME: this.root, XDG_CONFIG_HOME: this.root };
    const { input = "" } = options;

    const result = await exec(binary!, [...leadingArgs, ...args], { env, input, timeoutMs: hangMs });
    assert.ok(!result.timedOut, `${args.join(" ")} hangs`);
    return result;
  }

  async killAll(): Promise<void> {
    await Promise.all(this.#servers.splice(0).map((server) => server.kill()));
  }

  #command({ isTraced = false, binary = this.#binary }: RunOptions): string[] {
    if (!isTraced) return [binary];

    const fault = this.#fault;
    const faultFlags = fault ? [`-fail=${fault.call}`, `-errno=${constants.errno[fault.errno]}`] : [];
    return [this.#failCall, `-root=${this.root}`, `-trace=${this.#path("trace")}`, ...faultFlags, binary];
  }

  #path(name: string): string {
    return join(this.#dir, name);
  }
}
