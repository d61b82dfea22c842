/**
 * Patroni, the PostgreSQL failover manager. It uses the JSON gateway for its leader lease, state and watches,
 * as a user restricted to its own keys.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { chmodSync, chownSync, closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { killOnExit } from "../../framework/exec.ts";
import { httpGet, httpPost } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { untilRedundant, WitnessServer } from "../../robustness/witness/test-witness.ts";
import { secure } from "./auth-tokens.ts";
import { patroniInstallation } from "./external-clients.ts";

interface PatroniSuite {
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

/** PostgreSQL does not run as root. This is the UID of the user nobody on Linux. */
const nobodyUid = 65534;
const isRoot = process.getuid?.() === 0;
/** How long an unresponsive leader keeps the leader key. This is Patroni's minimum. */
const leaderTtlSeconds = 20;
/**
 * How long Patroni retries a request before it demotes PostgreSQL. Its default is 10 s; this is the most that
 * the TTL allows.
 */
const retrySeconds = 9;
const patroniUser = { name: "patroni", password: "its", role: "patroni", prefix: "/service/" };

export async function patroniChecks({ binary, dir, report }: PatroniSuite): Promise<void> {
  const installDir = await patroniInstallation();
  if (installDir === undefined) {
    report.lacksPrerequisite("all", "micromamba, which downloads PostgreSQL, is not installed");
    return;
  }
  await report.check(
    "PostgreSQL keeps its leader across member restarts, and fails over when the leader dies",
    async () => {
      const cluster = await startMembers(binary, dir);
      const home = scratchDir("patroni");
      chmodSync(home, 0o755);
      const hosts = cluster.members.map(({ clientPort }) => `127.0.0.1:${clientPort}`);
      const start = (name: string) => Postgres.start({ installDir, home, name, hosts });
      await checkFailover(cluster, binary, await start("one"), () => start("two"));
      await cluster.stop();
    },
    300_000,
  );
  if (basename(binary) === "etcd") return;
  await report.check(
    "PostgreSQL keeps its leader key while each member of a pair with a witness is killed, and fails over with its host",
    () => checkPair(binary, join(dir, "pair"), installDir),
    300_000,
  );
}

/** Each host runs one member and one PostgreSQL. */
async function checkPair(binary: string, dir: string, installDir: string): Promise<void> {
  await using hub = await WitnessServer.start("etcd", dir);
  await using cluster = await Cluster.start({
    binary,
    dir,
    settings: { "bcrypt-cost": 4 },
    ...(await hub.newWitness()).options,
  });
  const ctl = await secure(cluster, patroniUser);
  const ports = cluster.members.map(({ clientPort }) => clientPort);
  const home = scratchDir("patroni-pair");
  chmodSync(home, 0o755);
  const start = (name: string) =>
    Postgres.start({ installDir, home, name, hosts: ports.map((port) => `127.0.0.1:${port}`) });
  const one = await start("one");
  await one.waitForCluster({ one: "leader running 1" });
  const two = await start("two");
  await one.waitForCluster({ one: "leader running 1", two: "replica streaming 1" });
  const leaderKey = async () =>
    JSON.parse(
      await eventually("the leader key is read", () => ctl.ok(["get", "/service/suite/leader", "-w=json"]), {
        retryOnError: true,
      }),
    ).kvs;
  const before = await leaderKey();
  for (const member of cluster.members) {
    await untilRedundant(ports);
    await member.kill();
    // The leader key would expire meanwhile if Patroni could not renew its lease through the survivor.
    const outage = await eventually(
      "a lease is granted",
      () => ctl.ok(["lease", "grant", `${leaderTtlSeconds + 3}`]),
      { retryOnError: true },
    );
    const isOver = async () =>
      /already expired/.test(await ctl.ok(["lease", "timetolive", outage.split(" ")[1]!]));
    await eventually("the outage has exceeded the TTL", isOver, { intervalMs: 1_000 });
    assert.deepEqual(await leaderKey(), before);
    await cluster.startMember(member);
  }
  await one.waitForCluster({ one: "leader running 1", two: "replica streaming 1" });
  assert.doesNotMatch(readFileSync(join(home, "one.log"), "utf8"), /demot/i);
  await untilRedundant(ports);
  one.kill();
  await cluster.members[0]!.kill();
  await two.waitForCluster({ two: "leader running 2" });
  await two.stop();
}

async function checkFailover(
  cluster: Cluster,
  binary: string,
  one: Postgres,
  startOther: () => Promise<Postgres>,
): Promise<void> {
  await one.waitForCluster({ one: "leader running 1" });
  const two = await startOther();
  await one.waitForCluster({ one: "leader running 1", two: "replica streaming 1" });
  for (const at of [0, 1, 2]) await cluster.restart(at, binary);
  await one.waitForCluster({ one: "leader running 1", two: "replica streaming 1" });

  const switchover = await httpPost(
    one.restPort,
    "/switchover",
    `{"leader": "one", "candidate": "two"}`,
    60_000,
  );
  assert.equal(switchover.status, 200, switchover.body);
  await two.waitForCluster({ one: "replica streaming 2", two: "leader running 2" });

  two.kill();
  await one.waitForCluster({ one: "leader running 3" });
  await one.stop();
}

/** Starts three members with a user `patroni` who has access to the keys under `/service/`. */
async function startMembers(binary: string, dir: string): Promise<Cluster> {
  const cluster = await Cluster.start({ binary, dir, size: 3, flags: ["--bcrypt-cost=4"] });
  await secure(cluster, patroniUser);
  return cluster;
}

interface PostgresOptions {
  /** Installation prefix with Patroni and PostgreSQL in `bin`. */
  readonly installDir: string;
  /** Parent directory for the data and logs of all instances. */
  readonly home: string;
  readonly name: string;
  /** Client addresses of the members. */
  readonly hosts: readonly string[];
}

/** A PostgreSQL server and the Patroni process that manages it. */
export class Postgres {
  readonly restPort: number;
  readonly #dir: string;
  readonly #child: ChildProcess;

  private constructor(restPort: number, dir: string, child: ChildProcess) {
    this.restPort = restPort;
    this.#dir = dir;
    this.#child = child;
    // PostgreSQL keeps running if Patroni is killed.
    process.once("exit", () => this.kill());
  }

  static async start(options: PostgresOptions): Promise<Postgres> {
    const { installDir, home, name } = options;
    const dir = join(home, name);
    mkdirSync(dir);
    if (isRoot) chownSync(dir, nobodyUid, nobodyUid);
    const restPort = await freePort();
    const config = join(home, `${name}.yml`);
    const settings = settingsOf({ ...options, dir, restPort, postgresPort: await freePort() });
    writeFileSync(config, JSON.stringify(settings)); // JSON is valid YAML
    const command = [join(installDir, "bin", "python"), "-m", "patroni", config];
    if (isRoot) command.unshift("setpriv", `--reuid=${nobodyUid}`, `--regid=${nobodyUid}`, "--clear-groups");
    const log = openSync(join(home, `${name}.log`), "a");
    const child = spawn(command[0]!, command.slice(1), {
      cwd: dir,
      env: { PATH: process.env["PATH"], HOME: dir },
      stdio: ["ignore", log, log],
    });
    closeSync(log);
    killOnExit(child);
    return new Postgres(restPort, dir, child);
  }

  /**
   * Waits until Patroni reports exactly this cluster state. `expected` maps each name to "ROLE STATE
   * TIMELINE"; the timeline increases by one with every leader change.
   */
  async waitForCluster(expected: Record<string, string>): Promise<void> {
    let seen: object = {};
    const same = async () => {
      const members = await this.#members().catch(() => []);
      seen = Object.fromEntries(members.map((of) => [of.name, `${of.role} ${of.state} ${of.timeline}`]));
      return JSON.stringify(seen) === JSON.stringify(expected);
    };
    try {
      await eventually("", same, { timeoutMs: 90_000, intervalMs: 200 });
    } catch {
      const log = readFileSync(`${this.#dir}.log`, "utf8").trimEnd().split("\n").slice(-20).join("\n");
      assert.fail(`expected ${JSON.stringify(expected)}, got ${JSON.stringify(seen)}\n${log}`);
    }
  }

  async #members(): Promise<{ name: string; role: string; state: string; timeline?: number }[]> {
    return JSON.parse((await httpGet(this.restPort, "/cluster", 5_000)).body).members;
  }

  kill(): void {
    this.#child.kill("SIGKILL");
    try {
      const pidFile = readFileSync(join(this.#dir, "data", "postmaster.pid"), "utf8");
      process.kill(Number(pidFile.split("\n")[0]), "SIGKILL");
    } catch {
      // PostgreSQL has already exited.
    }
  }

  async stop(): Promise<void> {
    const ended = new Promise((resolve) => this.#child.once("exit", resolve));
    this.#child.kill("SIGTERM");
    await ended;
  }
}

interface InstanceOptions extends PostgresOptions {
  /** This instance's directory. */
  readonly dir: string;
  readonly restPort: number;
  readonly postgresPort: number;
}

function settingsOf({ installDir, name, hosts, dir, restPort, postgresPort }: InstanceOptions): object {
  const rest = `127.0.0.1:${restPort}`;
  const postgres = `127.0.0.1:${postgresPort}`;
  return {
    scope: "suite",
    name,
    restapi: { listen: rest, connect_address: rest },
    etcd3: { hosts, username: "patroni", password: "its" },
    bootstrap: {
      dcs: { ttl: leaderTtlSeconds, loop_wait: 1, retry_timeout: retrySeconds },
      initdb: [{ encoding: "UTF8" }],
    },
    postgresql: {
      listen: postgres,
      connect_address: postgres,
      data_dir: join(dir, "data"),
      bin_dir: join(installDir, "bin"),
      pg_hba: [
        "local all all trust",
        "host all all 127.0.0.1/32 trust",
        "host replication all 127.0.0.1/32 trust",
      ],
      authentication: {
        superuser: { username: "postgres", password: "secret" },
        replication: { username: "replicator", password: "secret" },
      },
      parameters: { unix_socket_directories: dir, shared_buffers: "16MB" },
    },
  };
}
