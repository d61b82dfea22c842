/**
 * Runs a Kubernetes-style workload and compares with kine, which implements only the etcd calls that
 * Kubernetes uses, on top of SQLite or another database.
 */
import { spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { eventually } from "../src/lib/testing/eventually.ts";
import { killOnExit, mustExec } from "../test/framework/exec.ts";
import { freePort } from "../test/framework/ports.ts";
import { postgresBinDir } from "../test/framework/postgres.ts";
import { buildGoBinary, tool } from "../test/framework/tools.ts";
import { type Context, withServer } from "./context.ts";
import { startPostgres, withDatabase } from "./postgres.ts";
import { kineSubjects, type SubjectName } from "./results.ts";

const [onSqlite, onPostgres] = kineSubjects;

export interface KubernetesResult {
  readonly getsPerSecond: number;
  readonly listedPerSecond: number;
  readonly updatesPerSecond: number;
  readonly event: { readonly p50Ms: number; readonly p99Ms: number };
}

type Measure = (clientPort: number) => Promise<void>;

export async function compareWithKine(context: Context): Promise<void> {
  const kine = await tool("kine");
  const postgres = postgresBinDir() === undefined ? undefined : await startPostgres(context);
  if (postgres === undefined) console.error("PostgreSQL is not installed; measuring kine on SQLite only");
  const runs: readonly (readonly [SubjectName, (measure: Measure) => Promise<void>])[] = [
    ...context.subjects.map((subject) => {
      const run = (measure: Measure) => withServer(context, subject, ({ clientPort }) => measure(clientPort));
      return [subject.name, run] as const;
    }),
    [onSqlite, (measure) => withKine(context, kine, [], measure)],
    ...(postgres === undefined
      ? []
      : [
          [
            onPostgres,
            async (measure: Measure) =>
              withDatabase(postgres, (url) => withKine(context, kine, [`--endpoint=${url}`], measure)),
          ] as const,
        ]),
  ];
  for (let round = 0; round < context.rounds; round++) {
    for (const [name, run] of round % 2 === 0 ? runs : runs.toReversed()) {
      await run((clientPort) => measure(context, name, clientPort));
    }
  }
  await postgres?.stop();
}

async function measure(context: Context, name: SubjectName, clientPort: number): Promise<void> {
  const load = await buildGoBinary("bench/load");
  const seconds = Math.max(1, 5 * context.scale);
  const run = async <T>(command: string): Promise<T> => {
    const args = [command, "-endpoint", `127.0.0.1:${clientPort}`, "-for", `${seconds}s`];
    return JSON.parse((await mustExec(load, args, { timeoutMs: 600_000 })).stdout) as T;
  };
  const add = (title: string, unit: string, value: number, goal: object) =>
    context.results.add({ title: `Kubernetes ${title}`, unit, against: onSqlite, goal }, name, value);
  const throughputGoal = { ratioMin: 1 };
  add(
    "creates",
    "1/s",
    (await run<{ createsPerSecond: number }>("creates")).createsPerSecond,
    throughputGoal,
  );
  const { getsPerSecond, listedPerSecond, updatesPerSecond, event } =
    await run<KubernetesResult>("kubernetes");
  add("gets", "1/s", getsPerSecond, throughputGoal);
  add("lists in pages of 500", "keys/s", listedPerSecond, throughputGoal);
  add("updates with ten watchers", "1/s", updatesPerSecond, throughputGoal);
  add("update to last watcher, median", "ms", event.p50Ms, { ratioMax: 1 });
  add("update to last watcher, p99", "ms", event.p99Ms, { ratioMax: 1 });
}

/** Runs `measure` against a kine started in an empty directory. `extraFlags` can select another database. */
export async function withKine(
  context: Context,
  binary: string,
  extraFlags: readonly string[],
  measure: Measure,
): Promise<void> {
  const dir = join(context.dir, "kine");
  mkdirSync(dir, { recursive: true });
  const port = await freePort();
  const log = openSync(join(dir, "log"), "a");
  const flags = [`--listen-address=127.0.0.1:${port}`, "--metrics-bind-address=0", ...extraFlags];
  // Without `--endpoint`, kine creates a SQLite database in its working directory.
  const child = spawn(binary, flags, { cwd: dir, stdio: ["ignore", log, log] });
  closeSync(log);
  killOnExit(child);
  const exited = new Promise((resolve) => child.once("exit", resolve));
  try {
    await eventually("kine accepts connections", () => isListening(port), { intervalMs: 100 });
    await measure(port);
  } finally {
    child.kill("SIGKILL");
    await exited;
    rmSync(dir, { recursive: true, force: true });
  }
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: "127.0.0.1" });
    socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
    socket.once("connect", () => socket.destroy());
  });
}
