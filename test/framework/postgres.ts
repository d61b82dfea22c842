/** Runs temporary PostgreSQL servers, standbys, PgBouncer and Pgpool-II on Linux. */
import { spawnSync } from "node:child_process";
import {
  appendFileSync,
  chownSync,
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { delimiter, dirname, join } from "node:path";
import pg from "pg";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { TestCa } from "../../src/transport/testing/test-ca.ts";
import { Daemon } from "./daemon.ts";
import { mustExec } from "./exec.ts";
import { freePort } from "./ports.ts";
import { scratchDir } from "./scratch.ts";

/** The ordinary role that tests use, and the database that it owns. The superuser is `postgres`. */
export const owner = "etclite";
/** It has characters that a URL must encode. */
export const ownerPassword = "pass/w@rd,?é";

export type Parameters = Readonly<Record<string, string>>;

export interface PostgresOptions {
  /** Requires TLS and SCRAM of all roles except `postgres`. Otherwise there is no TLS and no password. */
  readonly tls?: boolean;
  /** Lines that precede the default ones in pg_hba.conf. */
  readonly hba?: readonly string[];
  /**
   * For postgresql.conf. `fsync` is off unless it is set here, since killing a process loses no written data.
   */
  readonly settings?: Parameters;
  /** Parent of the temporary directory. Every user must be able to enter it. */
  readonly dir?: string;
}

/**
 * The directory of `initdb`: from PATH, or else Debian's latest. Undefined if PostgreSQL is not installed.
 */
export function postgresBinDir(): string | undefined {
  const debian = "/usr/lib/postgresql";
  const versions = existsSync(debian) ? readdirSync(debian).sort((a, b) => Number(b) - Number(a)) : [];
  const initdb = findBinary("initdb", ...versions.map((version) => join(debian, version, "bin")));
  return initdb && dirname(realpathSync(initdb));
}

/** The path of `pgbouncer`, or undefined if it is not installed. */
const pgBouncerPath = (): string | undefined => findBinary("pgbouncer", "/usr/sbin");

function findBinary(name: string, ...otherDirs: readonly string[]): string | undefined {
  const dirs = [...(process.env["PATH"] ?? "").split(delimiter), ...otherDirs];
  return dirs.map((dir) => join(dir, name)).find((path) => existsSync(path));
}

function postgresBinary(name: string): string {
  const dir = postgresBinDir();
  if (dir !== undefined) return join(dir, name);
  throw new Error("initdb was not found: install the package postgresql, or add its bin directory to PATH");
}

/**
 * A value for `--shared-log` that lists these local ports. It disables TLS unless a parameter starts with
 * "ssl".
 */
export function postgresUrl(
  servers: readonly { readonly port: number }[],
  parameters: Parameters = {},
): string {
  const hasTls = Object.keys(parameters).some((name) => name.startsWith("ssl"));
  const query = new URLSearchParams({ ...parameters, ...(!hasTls && { sslmode: "disable" }) });
  return `postgres://${owner}@${servers.map(({ port }) => `127.0.0.1:${port}`).join(",")}/${owner}?${query}`;
}

/** Neither PostgreSQL nor PgBouncer runs as root, so root runs them as `nobody`. */
const nobody = process.getuid?.() === 0 ? 65_534 : undefined;

function unprivileged(...command: readonly string[]): [string, string[]] {
  const prefix = nobody ? ["setpriv", `--reuid=${nobody}`, `--regid=${nobody}`, "--clear-groups"] : [];
  const [binary, ...args] = [...prefix, ...command];
  return [binary!, args];
}

const runIn = (cwd: string, ...command: readonly string[]) =>
  mustExec(...unprivileged(...command), { cwd, timeoutMs: 600_000 });

function newDir(parent?: string): string {
  const dir = scratchDir("postgres", { dir: parent });
  if (nobody) chownSync(dir, nobody, nobody);
  return dir;
}

function writePrivate(path: string, text: string): void {
  writeFileSync(path, text, { mode: 0o600 });
  if (nobody) chownSync(path, nobody, nobody);
}

let template: Promise<string> | undefined;

/** Runs `initdb` once per process, because a copy of its result is much cheaper. */
async function initTemplate(): Promise<string> {
  const dir = newDir();
  const flags = ["--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync"];
  await runIn(dir, postgresBinary("initdb"), ...flags, "data");
  return join(dir, "data");
}

const daemons = new Set<ProcessTree>();
// This precedes the removal of the temporary directories.
process.prependOnceListener("exit", () => {
  for (const daemon of daemons) daemon.killNow();
});

/** Kills every PostgreSQL server and PgBouncer that this process has started. */
export async function killAllPostgres(): Promise<void> {
  await Promise.all([...daemons].map((daemon) => daemon.kill()));
}

/** A process and its children. Each of PostgreSQL's children has its own process group. */
class ProcessTree extends Daemon {
  readonly #dir: string;

  constructor(dir: string, ...command: readonly string[]) {
    super(...unprivileged(...command), join(dir, "log"), dir);
    this.#dir = dir;
    daemons.add(this);
    void this.exited.then(() => daemons.delete(this));
  }

  /** Waits until `probe` resolves. Fails with the process's log if it exits. */
  ready(probe: () => Promise<unknown>): Promise<void> {
    return eventually(`the server in ${this.#dir} accepts connections`, () => {
      if (!daemons.has(this)) throw new Error(`the server exited:\n${this.log()}`);
      return probe().then(
        () => true,
        () => false,
      );
    });
  }

  /** Signals the process and its children, and returns the children. */
  signalAll(signal: NodeJS.Signals): number[] {
    if (!daemons.has(this)) return [];
    // A stopped parent starts no new children.
    send(this.pid, "SIGSTOP");
    const children = readdirSync("/proc")
      .map(Number)
      .filter((pid) => pid > 0 && statusOf(pid)?.parent === this.pid);
    for (const pid of [...children, this.pid]) send(pid, signal);
    return children;
  }

  killNow(): number[] {
    const pidFile = join(this.#dir, "data", "postmaster.pid");
    const lines = daemons.has(this) && existsSync(pidFile) ? readFileSync(pidFile, "utf8").split("\n") : [];
    const children = this.signalAll("SIGKILL");
    // A killed server would leave its System V memory segment behind.
    const segment = lines[6]?.trim().split(/\s+/)[1];
    if (segment !== undefined) spawnSync("ipcrm", ["-m", segment]);
    return children;
  }

  async kill(): Promise<void> {
    const children = this.killNow();
    await this.exited;
    await eventually("the children exit", () =>
      children.every((pid) => (statusOf(pid)?.state ?? "Z") === "Z"),
    );
  }

  override async stop(): Promise<void> {
    if (!daemons.has(this)) return;
    this.signalAll("SIGCONT");
    send(this.pid, "SIGINT"); // Fast shutdown, which does not wait for clients.
    await this.exited;
  }
}

/** Replaces `ChildProcess.kill`, which on Deno sends only its first signal. */
function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has exited.
  }
}

function statusOf(pid: number): { state: string; parent: number } | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "utf8");
    const [state = "", parent] = text.slice(text.lastIndexOf(")") + 2).split(" ");
    return { state, parent: Number(parent) };
  } catch {
    return undefined;
  }
}

async function connectTo(port: number, user: string, database: string): Promise<pg.Client> {
  const client = new pg.Client({
    host: "127.0.0.1",
    port,
    user,
    database,
    password: ownerPassword,
    ssl: false,
  });
  // Tests kill servers. The client's next query reports that.
  client.on("error", () => {});
  await client.connect();
  return client;
}

async function queryOnce<Row>(
  connecting: Promise<pg.Client>,
  text: string,
  values?: unknown[],
): Promise<Row[]> {
  const client = await connecting;
  try {
    return (await client.query(text, values)).rows;
  } finally {
    await client.end();
  }
}

export class PostgresServer {
  readonly port: number;
  /** Holds the server's `log`, its `data` and its Unix socket. */
  readonly dir: string;
  /**
   * Issues the server's certificate, which is valid for 127.0.0.1 only, and is trusted for clients. Undefined
   * without TLS.
   */
  readonly ca: TestCa | undefined;
  #daemon: ProcessTree | undefined;

  private constructor(dir: string, port: number, ca: TestCa | undefined) {
    this.dir = dir;
    this.port = port;
    this.ca = ca;
    writeFileSync(this.passwordFile, `${ownerPassword}\n`);
  }

  /**
   * Starts a primary. It is killed when this process exits.
   * @throws Error that names the package to install if PostgreSQL is missing.
   */
  static async start(options: PostgresOptions = {}): Promise<PostgresServer> {
    template ??= initTemplate();
    const ca = options.tls ? await TestCa.create() : undefined;
    const server = new PostgresServer(newDir(options.dir), await freePort(), ca);
    await runIn(server.dir, "cp", "-a", await template, "data");
    const write = (name: string, text: string) => writePrivate(join(server.dir, "data", name), text);
    if (ca !== undefined) {
      const { cert, key } = await ca.issue({ commonName: "postgres", ips: ["127.0.0.1"] });
      write("server.crt", cert);
      write("server.key", key);
      write("ca.crt", ca.cert);
    }
    const hba = ["local all all trust", "host all postgres all trust", "host replication postgres all trust"];
    const others = ca ? "hostssl all all all scram-sha-256" : "host all all all trust";
    write("pg_hba.conf", `${[...(options.hba ?? []), ...hba, others].join("\n")}\n`);
    server.#appendSettings({
      listen_addresses: "127.0.0.1",
      dynamic_shared_memory_type: "mmap",
      fsync: "off",
      password_encryption: "scram-sha-256",
      wal_keep_size: "1GB",
      wal_retrieve_retry_interval: "100ms",
      ...(ca && { ssl: "on", ssl_ca_file: "ca.crt" }),
      ...options.settings,
    });
    await server.restart();
    for (const text of [
      `CREATE ROLE ${owner} LOGIN PASSWORD '${ownerPassword}'`,
      `CREATE DATABASE ${owner} OWNER ${owner}`,
    ]) {
      await server.#administer(text);
    }
    return server;
  }

  get caFile(): string {
    return join(this.dir, "data", "ca.crt");
  }

  /** Contains `ownerPassword`. */
  get passwordFile(): string {
    return join(this.dir, "password");
  }

  /** A value for `--shared-log`. With TLS, the client also needs `passwordFile`. */
  url(parameters: Parameters = {}): string {
    return postgresUrl([this], { ...(this.ca && { sslrootcert: this.caFile }), ...parameters });
  }

  /** Connects to the tests' database as the superuser. The caller ends the client. */
  connect(): Promise<pg.Client> {
    return connectTo(this.port, "postgres", owner);
  }

  /** Runs a statement as the superuser, on a new connection. A write waits for the synchronous standby. */
  sql<Row = Record<string, unknown>>(text: string, values?: unknown[]): Promise<Row[]> {
    return queryOnce(this.connect(), text, values);
  }

  /**
   * Changes settings that need no restart, and waits until new sessions have them. Write values as SHOW
   * displays them.
   */
  async configure(settings: Parameters): Promise<void> {
    this.#appendSettings(settings);
    await this.sql("SELECT pg_reload_conf()");
    for (const [name, value] of Object.entries(settings)) {
      await this.#waitUntil(`${name} is ${value}`, "SELECT WHERE current_setting($1) = $2", [name, value]);
    }
  }

  /** Starts a streaming standby. While a `synchronous` one is away, commits on this server wait. */
  async addStandby({
    synchronous,
    port,
  }: {
    readonly synchronous: boolean;
    readonly port?: number;
  }): Promise<PostgresServer> {
    const standby = new PostgresServer(newDir(dirname(this.dir)), port ?? (await freePort()), this.ca);
    const name = `standby${standby.port}`;
    const source = `host=127.0.0.1 port=${this.port} user=postgres sslmode=disable application_name=${name}`;
    const flags = ["--pgdata=data", "--checkpoint=fast", "--no-sync", "--wal-method=fetch"];
    await runIn(standby.dir, postgresBinary("pg_basebackup"), `--dbname=${source}`, ...flags);
    standby.#appendSettings({ primary_conninfo: source, synchronous_standby_names: "" });
    writePrivate(join(standby.dir, "data", "standby.signal"), "");
    await standby.restart();
    if (synchronous) await this.configure({ synchronous_standby_names: name });
    await this.#waitUntil(
      "the standby streams",
      "SELECT FROM pg_stat_replication WHERE application_name = $1 AND state = 'streaming' AND sync_state = $2",
      [name, synchronous ? "sync" : "async"],
    );
    return standby;
  }

  /**
   * Takes a base backup, and resolves to a function that returns this server to the present state by
   * point-in-time recovery. "hidden target" removes the target afterwards, as some tools do. "no recovery"
   * starts the copy like a disk snapshot.
   */
  async backUp(): Promise<(variant?: "hidden target" | "no recovery") => Promise<void>> {
    const backup = join(newDir(dirname(this.dir)), "data");
    const flags = [`--pgdata=${backup}`, "--checkpoint=fast", "--no-sync", "--wal-method=fetch"];
    await runIn(
      this.dir,
      postgresBinary("pg_basebackup"),
      "--host=127.0.0.1",
      `--port=${this.port}`,
      "--username=postgres",
      ...flags,
    );
    const [row] = await this.sql<{ now: string }>("SELECT clock_timestamp()::text AS now");
    return async (variant) => {
      await this.stop();
      const archive = "mkdir -p archive && cp data/pg_wal/0* archive && rm -r data";
      await runIn(this.dir, "sh", "-c", `${archive} && cp -a ${backup} data`);
      if (variant === "no recovery") return this.restart();
      this.#appendSettings({
        restore_command: "cp ../archive/%f %p",
        recovery_target_time: row!.now,
        recovery_target_timeline: "current",
        recovery_target_action: "promote",
      });
      writePrivate(join(this.dir, "data", "recovery.signal"), "");
      await this.restart();
      await this.#waitUntil("the recovery ends", "SELECT WHERE NOT pg_is_in_recovery()", []);
      if (variant !== "hidden target") return;
      this.#appendSettings({ recovery_target_time: "" });
      await this.restart();
    };
  }

  /** Waits until this standby has replayed everything that `primary` has committed. */
  async catchUpWith(primary: PostgresServer): Promise<void> {
    const [row] = await primary.sql<{ lsn: string }>("SELECT pg_current_wal_flush_lsn() AS lsn");
    await this.#waitUntil("the standby catches up", "SELECT WHERE pg_last_wal_replay_lsn() >= $1", [
      row!.lsn,
    ]);
  }

  /** Makes this standby a primary without a standby of its own. The old primary is not affected. */
  async promote(): Promise<void> {
    await this.sql("SELECT pg_promote(false)");
    await this.#waitUntil("the standby is promoted", "SELECT WHERE NOT pg_is_in_recovery()", []);
  }

  /**
   * Freezes all processes. Their sockets still receive data, so to make a standby miss writes, use `kill`.
   */
  pause(): void {
    this.#daemon?.signalAll("SIGSTOP");
  }

  resume(): void {
    this.#daemon?.signalAll("SIGCONT");
  }

  /** Sends SIGKILL to all processes. */
  async kill(): Promise<void> {
    await this.#daemon?.kill();
  }

  /** Shuts down cleanly. */
  async stop(): Promise<void> {
    await this.#daemon?.stop();
  }

  /** Stops the server if it runs, and starts it on the same port. */
  async restart(): Promise<void> {
    await this.stop();
    const flags = ["-D", "data", "-k", this.dir, "-p", String(this.port)];
    this.#daemon = new ProcessTree(this.dir, postgresBinary("postgres"), ...flags);
    await this.#daemon.ready(() => this.#administer("SELECT"));
  }

  #administer(text: string): Promise<unknown> {
    return queryOnce(connectTo(this.port, "postgres", "postgres"), text);
  }

  #appendSettings(settings: Parameters): void {
    const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`);
    appendFileSync(join(this.dir, "data", "postgresql.conf"), lines.join(""));
  }

  #waitUntil(what: string, text: string, values: unknown[]): Promise<void> {
    return eventually(what, async () => (await this.sql(text, values)).length > 0, { intervalMs: 25 });
  }
}

export interface PgBouncer {
  readonly port: number;
  kill(): Promise<void>;
}

/**
 * Starts PgBouncer in transaction mode. It requires the server's `passwordFile`, and gives consecutive
 * transactions different server connections if it has several.
 * @throws Error that names the package to install if PgBouncer is missing.
 */
export async function startPgBouncer(server: PostgresServer): Promise<PgBouncer> {
  const binary = pgBouncerPath();
  if (binary === undefined) throw new Error("pgbouncer was not found: install the package pgbouncer");
  const dir = newDir();
  const port = await freePort();
  writePrivate(join(dir, "users"), `"${owner}" "${ownerPassword}"\n`);
  const lines = [
    "[databases]",
    `${owner} = host=${server.dir} port=${server.port}`,
    "[pgbouncer]",
    "listen_addr = 127.0.0.1",
    `listen_port = ${port}`,
    "unix_socket_dir =",
    "auth_type = scram-sha-256",
    "auth_file = users",
    "pool_mode = transaction",
    "server_round_robin = 1",
  ];
  writePrivate(join(dir, "pgbouncer.ini"), `${lines.join("\n")}\n`);
  const daemon = new ProcessTree(dir, binary, "pgbouncer.ini");
  await daemon.ready(() => queryOnce(connectTo(port, owner, owner), "SELECT"));
  return { port, kill: () => daemon.kill() };
}

/**
 * Starts Pgpool-II, which sends every statement that it takes for a read to `standby`. Returns its port.
 * @throws Error that names the package to install if Pgpool-II is missing.
 */
export async function startPgpool(
  primary: PostgresServer,
  standby: PostgresServer,
): Promise<{ port: number }> {
  const binary = findBinary("pgpool", "/usr/sbin");
  if (binary === undefined) throw new Error("pgpool was not found: install the package pgpool2");
  const dir = newDir();
  const port = await freePort();
  const settings = {
    backend_clustering_mode: "streaming_replication",
    listen_addresses: "127.0.0.1",
    port,
    pcp_port: await freePort(),
    ...Object.fromEntries(["socket_dir", "pcp_socket_dir", "logdir"].map((name) => [name, dir])),
    pid_file_name: join(dir, "pid"),
    pool_passwd: "",
    num_init_children: 8,
    sr_check_user: "postgres",
    // With a list, Pgpool-II takes all other functions for reads, even volatile ones.
    write_function_list: "nextval,setval",
    failover_on_backend_shutdown: "on",
    ...{ backend_hostname0: "127.0.0.1", backend_port0: primary.port, backend_weight0: 0 },
    ...{ backend_hostname1: "127.0.0.1", backend_port1: standby.port, backend_weight1: 1 },
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`);
  writePrivate(join(dir, "pgpool.conf"), lines.join(""));
  writePrivate(join(dir, "pcp.conf"), "");
  const daemon = new ProcessTree(
    dir,
    binary,
    "-n",
    "-f",
    join(dir, "pgpool.conf"),
    "-F",
    join(dir, "pcp.conf"),
  );
  await daemon.ready(() => queryOnce(connectTo(port, owner, owner), "SELECT"));
  return { port };
}
