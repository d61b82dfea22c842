/**
 * Measures `--shared-log`: against kine on the same PostgreSQL server, and against etclite on its own WAL.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../test/framework/exec.ts";
import { httpGet, postJson } from "../test/framework/http.ts";
import type { PostgresServer } from "../test/framework/postgres.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { TestClient } from "../test/framework/test-client.ts";
import { buildGoBinary, tool } from "../test/framework/tools.ts";
import { type Context, mebibytes, sleep, withServer } from "./context.ts";
import { withKine } from "./kine.ts";
import { startPostgres, withDatabase } from "./postgres.ts";
import { type Metric, type SubjectName, sharedLogSubjects } from "./results.ts";

const [onPostgres, onWal, atLeader, atFollower] = sharedLogSubjects;

/** Latency percentiles as printed by `bench/load`. */
interface Percentiles {
  readonly p50Ms: number;
  readonly p99Ms: number;
}

interface KubernetesResult {
  readonly getsPerSecond: number;
  readonly listedPerSecond: number;
  readonly updatesPerSecond: number;
  readonly event: Percentiles;
}

interface Bench extends Context {
  readonly postgres: PostgresServer;
  readonly binary: string;
}

export async function sharedLog(context: Context, selected: ReadonlySet<string>): Promise<void> {
  const postgres = await startPostgres(context);
  const bench = { ...context, postgres, binary: context.subjects.at(-1)!.binary };
  try {
    if (selected.has("shared-log")) await compareWithKine(bench);
    if (selected.has("shared-log-size")) await withMembers(bench, 1, ([member]) => logSize(bench, member!));
    if (selected.has("shared-log-load")) await withDatabase(postgres, (url) => loadSnapshot(bench, url));
  } finally {
    await postgres.stop();
  }
}

async function load<T>(command: string, ...flags: readonly (string | number)[]): Promise<T> {
  const args = [command, ...flags.map(String)];
  return JSON.parse(
    (await mustExec(await buildGoBinary("bench/load"), args, { timeoutMs: 3_600_000 })).stdout,
  );
}

async function startMember({ binary, dir }: Bench, url: string, name: string): Promise<ServerProcess> {
  rmSync(join(dir, name), { recursive: true, force: true });
  return ServerProcess.start({
    binary,
    dir: join(dir, name),
    flags: [`--name=${name}`, `--shared-log=${url}`],
  });
}

/** Runs `body` with the members of a new log. The first one is the leader. */
function withMembers(
  bench: Bench,
  count: number,
  body: (members: ServerProcess[]) => Promise<void>,
): Promise<void> {
  return withDatabase(bench.postgres, async (url) => {
    const members: ServerProcess[] = [];
    try {
      while (members.length < count) {
        members.push(await startMember(bench, url, `member-${members.length}`));
        await members.at(-1)!.ready();
      }
      await body(members);
      if (members.slice(1).some((member) => /became leader/.test(member.log())))
        throw new Error("the leader changed during the measurement");
    } finally {
      await Promise.all(members.map((member) => member.kill()));
    }
  });
}

/** Measures kine and each deployment of etclite, in an order that alternates between rounds. */
async function compareWithKine(bench: Bench): Promise<void> {
  const kine = await tool("kine");
  const measure = (subject: SubjectName, { clientPort }: ServerProcess) =>
    kubernetes(bench, subject, clientPort);
  const runs = [
    () =>
      withDatabase(bench.postgres, (url) =>
        withKine(bench, kine, url, (port) => kubernetes(bench, onPostgres, port)),
      ),
    () => withMembers(bench, 1, ([member]) => measure("etclite", member!)),
    () => withServer(bench, bench.subjects.at(-1)!, (server) => measure(onWal, server)),
    () => withMembers(bench, 2, ([leader]) => measure(atLeader, leader!)),
    () => withMembers(bench, 2, ([, follower]) => measure(atFollower, follower!)),
  ];
  for (let round = 0; round < bench.rounds; round++) {
    for (const run of round % 2 === 0 ? runs : runs.toReversed()) await run();
  }
}

async function kubernetes(bench: Bench, subject: SubjectName, clientPort: number): Promise<void> {
  const seconds = Math.max(1, 4 * bench.scale);
  const run = <T>(command: string, share: number, ...flags: string[]) =>
    load<T>(command, "-endpoint", `127.0.0.1:${clientPort}`, "-for", `${share * seconds}s`, ...flags);
  const add = (title: string, value: number, metric: Omit<Metric, "title">) =>
    bench.results.add({ title: `shared log: ${title}`, against: onPostgres, ...metric }, subject, value);
  await run("creates", 0.5, "-prefix", "/registry/warm-up/");
  const { createsPerSecond } = await run<{ createsPerSecond: number }>("creates", 1);
  add("creates", createsPerSecond, { unit: "1/s", goal: { ratioMin: 7 } });
  const { getsPerSecond, listedPerSecond, updatesPerSecond } = await run<KubernetesResult>("kubernetes", 1);
  add("updates with ten watchers", updatesPerSecond, { unit: "1/s", goal: { ratioMin: 7 } });
  add("gets", getsPerSecond, { unit: "1/s", goal: { ratioMin: 5 } });
  add("lists in pages of 500", listedPerSecond, { unit: "keys/s" });
  const { updates, gets } = await run<Record<"updates" | "gets", Percentiles>>("serial", 0.25);
  for (const [name, { p50Ms, p99Ms }] of Object.entries({ update: updates, get: gets })) {
    add(`single ${name}, median`, p50Ms, { unit: "ms", digits: 2 });
    add(`single ${name}, p99`, p99Ms, { unit: "ms", digits: 2 });
  }
}

/** Overwrites keys, with compaction, and samples the size of the log. */
async function logSize({ postgres, minutes, results }: Bench, member: ServerProcess): Promise<void> {
  const valueBytes = 50_000;
  const running = load(
    "steady",
    ...["-endpoint", `127.0.0.1:${member.clientPort}`, "-keys", 1_000, "-value-bytes", valueBytes],
    ...["-connections", 1, "-streams", 4, "-during", `${minutes}m`, "-compact", "2s"],
  );
  const samples: { readonly records: number; readonly table: number; readonly database: number }[] = [];
  do {
    const [row] = await postgres.sql<(typeof samples)[number]>(`
      SELECT (SELECT sum(octet_length(data)) FROM etclite.log)::float8 AS records,
        pg_total_relation_size('etclite.log')::float8 AS table, pg_database_size(current_database())::float8 AS database`);
    samples.push(row!);
  } while ((await Promise.race([running, sleep(2_000)])) === undefined);
  const add = (title: string, unit: string, value: number) =>
    results.add({ title: `shared log under continuous writes: ${title}`, unit }, "etclite", value);
  const { revision } = await new TestClient(member.url).status();
  add("values written", "MiB", mebibytes(valueBytes * revision));
  const half = Math.ceil(samples.length / 2);
  for (const [name, part] of Object.entries({ first: samples.slice(0, half), second: samples.slice(half) })) {
    const peak = (of: keyof (typeof samples)[number]) =>
      mebibytes(Math.max(...part.map((sample) => sample[of])));
    add(`peak of the records, ${name} half`, "MiB", peak("records"));
    add(`peak of the log table's files, ${name} half`, "MiB", peak("table"));
    add(`peak of the database's files, ${name} half`, "MiB", peak("database"));
  }
  add("snapshots uploaded", "count", member.log().split("uploaded snapshot").length - 1);
  add("ticks delayed by more than 16 ms", "%", await lateTicksPercent(member));
}

async function lateTicksPercent({ clientPort }: ServerProcess): Promise<number> {
  const { body } = await httpGet(clientPort, "/metrics");
  const upTo = (bound: string) =>
    Number(body.split(`etclite_event_loop_delay_seconds_bucket{le="${bound}"} `)[1]!.split("\n")[0]);
  return 100 * (1 - upTo("0.016") / upTo("+Inf"));
}

/** Restores a large snapshot into a new log, and starts a member with an empty data directory. */
async function loadSnapshot(bench: Bench, url: string): Promise<void> {
  const { binary, dir, keys, results } = bench;
  const add = (title: string, unit: string, value: number, digits = 0) =>
    results.add(
      { title: `shared log with ${keys.toLocaleString("en")} keys: ${title}`, unit, digits },
      "etclite",
      value,
    );
  const file = join(dir, "snapshot.db");
  await load("database", "-file", file, "-keys", keys);
  const startMs = performance.now();
  const args = ["utl", "snapshot", "restore", file, "--skip-hash-check", `--shared-log=${url}`];
  await mustExec(binary, args, { timeoutMs: 3_600_000, echo: true });
  add("utl snapshot restore", "s", (performance.now() - startMs) / 1000, 1);
  rmSync(file);
  const member = await startMember(bench, url, "member-0");
  try {
    add("start of an empty member until healthy", "s", (await member.ready(3_600_000, 100)) / 1000, 1);
    add("peak RSS of that member", "MiB", mebibytes(member.peakResidentBytes()));
    const progress = member.log().match(/^.*(?:loading|importing) snapshot.*$/gm) ?? [];
    console.error(progress.join("\n"));
    add("progress messages", "count", progress.length);
    const all = { key: "AA==", range_end: "AA==", count_only: true };
    const { count } = await postJson(member.clientPort, "/v3/kv/range", all);
    if (Number(count) !== keys) throw new Error(`the member has ${count} keys, expected ${keys}`);
  } finally {
    await member.kill();
  }
}
