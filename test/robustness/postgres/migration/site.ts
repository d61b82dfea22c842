/** The servers, files and shared logs of one check. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec, mustExec } from "../../../support/exec.ts";
import { PostgresServer } from "../../../support/postgres.ts";
import { cleanEnvironment, ServerProcess } from "../../../support/server-process.ts";
import type { PartContext } from "../part.ts";
import { newSchema } from "../stores.ts";

export interface Log {
  readonly schema: string;
  /** For a server or a restore. */
  readonly flags: readonly string[];
}

export class Site {
  readonly postgres: PostgresServer;
  readonly #binary: string;
  readonly #dir: string;
  readonly #servers: ServerProcess[] = [];

  constructor(postgres: PostgresServer, binary: string, dir: string) {
    this.postgres = postgres;
    this.#binary = binary;
    this.#dir = dir;
    mkdirSync(this.path("tmp"), { recursive: true });
  }

  path(...names: readonly string[]): string {
    return join(this.#dir, ...names);
  }

  /** The data directory of the server `name`. */
  dataDir(name: string): string {
    return this.path(name, "data");
  }

  /** A log that does not exist yet. */
  newLog(): Log {
    const schema = newSchema();
    const { postgres } = this;
    const flags = [
      `--shared-log=${postgres.url({ schema })}`,
      `--shared-log-password-file=${postgres.passwordFile}`,
    ];
    return { schema, flags };
  }

  /** Resolves once the server is healthy. It keeps the data of an earlier server with that name. */
  async start(name: string, flags: readonly string[] = [], binary = this.#binary): Promise<ServerProcess> {
    const own = [`--name=${name}`, "--bcrypt-cost=4"];
    const server = await ServerProcess.start({ binary, dir: this.path(name), flags: [...own, ...flags] });
    this.#servers.push(server);
    await server.ready(60_000, 25);
    return server;
  }

  /** Runs `etclite utl`, and checks that it leaves no temporary files. */
  async tryUtl(...args: readonly string[]): Promise<ExecResult> {
    const env = { ...cleanEnvironment(), TMPDIR: this.path("tmp") };
    const result = await exec(this.#binary, ["utl", ...args], { env });
    assert.deepEqual(
      readdirSync(env.TMPDIR).filter((name) => name.startsWith("etclite-")),
      [],
    );
    return result;
  }

  /** Resolves to all output of a command that must succeed. */
  async utl(...args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.tryUtl(...args);
    assert.equal(status, 0, stdout + stderr);
    return stdout + stderr;
  }

  async utlFails(expected: RegExp, ...args: readonly string[]): Promise<void> {
    const { status, stderr } = await this.tryUtl(...args);
    assert.match(stderr, expected);
    assert.equal(status, 1);
  }

  /** Saves a snapshot with `etcdctl`, by default etclite's, and resolves to its path. */
  async save({ url, clientPort }: ServerProcess, etcdctl?: string): Promise<string> {
    const file = this.path(`snapshot-${clientPort}.db`);
    const args = [`--endpoints=${url}`, "--user=root:secret of root", "snapshot", "save", file];
    await mustExec(etcdctl ?? this.#binary, etcdctl ? args : ["ctl", ...args], { env: cleanEnvironment() });
    return file;
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill()));
  }
}

/** Runs each check on its own site. They share one PostgreSQL server, which requires TLS and a password. */
export async function runChecks(
  { report, binary, dir }: PartContext,
  checks: Readonly<Record<string, (site: Site) => Promise<void>>>,
): Promise<void> {
  const postgres = await PostgresServer.start({ tls: true });
  for (const [at, [name, check]] of Object.entries(checks).entries()) {
    const site = new Site(postgres, binary(), join(dir, String(at)));
    await report.check(name, () => check(site), 300_000);
    await site.close();
  }
}
