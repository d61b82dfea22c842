/** The servers, files and shared logs of one check. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { Cluster, flagsOf } from "../../../framework/cluster/cluster.ts";
import { type ExecResult, exec, mustExec } from "../../../framework/exec.ts";
import { PostgresServer } from "../../../framework/postgres.ts";
import { cleanEnvironment, type ServerProcess } from "../../../framework/server-process.ts";
import type { PartContext } from "../part.ts";
import { newSchema } from "../stores.ts";

export interface Log {
  readonly schema: string;
  /** For a server or a restore. */
  readonly flags: readonly string[];
}

export class MigrationServers {
  readonly postgres: PostgresServer;
  readonly #binary: string;
  readonly #dir: string;
  readonly #cluster: Cluster;

  constructor(postgres: PostgresServer, binary: string, dir: string, cluster: Cluster) {
    this.#cluster = cluster;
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
    const member = await this.#cluster.addMember(name);
    member.binary = binary;
    member.start(flagsOf([member], ["--bcrypt-cost=4", ...flags]));
    await member.ready();
    return member.server!;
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
}

/** Runs each check on its own site. They share one PostgreSQL server, which requires TLS and a password. */
export async function runChecks(
  { report, binary, dir }: PartContext,
  checks: Readonly<Record<string, (site: MigrationServers) => Promise<void>>>,
): Promise<void> {
  const postgres = await PostgresServer.start({ tls: true });
  for (const [at, [name, check]] of Object.entries(checks).entries()) {
    const siteDir = join(dir, String(at));
    await using cluster = await Cluster.create({ dir: siteDir, size: 0 });
    await report.check(
      name,
      () => check(new MigrationServers(postgres, binary(), siteDir, cluster)),
      300_000,
    );
  }
}
