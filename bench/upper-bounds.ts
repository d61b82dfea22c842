/**
 * Measures upper bounds on this host for the goals that are not met, by doing only a subset of a server's
 * work.
 */
import { join } from "node:path";
import { sqliteDriver } from "../src/runtime/sqlite-driver.ts";
import { mustExec } from "../test/support/exec.ts";
import { ServerProcess } from "../test/support/server-process.ts";
import { buildGoBinary } from "../test/support/tools.ts";
import { type Context, compileHelper } from "./context.ts";

/**
 * Measures creates per second against a stub server that stores nothing, and against one that only appends to
 * a log.
 */
export async function createsUpperBound({ dir, rounds, results }: Context): Promise<void> {
  const binary = await compileHelper("stub-server", dir);
  const load = await buildGoBinary("bench/load");
  for (const [label, flags] of [
    ["only responds", []],
    ["only logs and responds", ["--log"]],
  ] as const) {
    const server = await ServerProcess.ready({ binary, dir: join(dir, "bare-data"), flags });
    for (let round = 0; round < rounds; round++) {
      const { stdout } = await mustExec(load, ["creates", "-endpoint", `127.0.0.1:${server.clientPort}`]);
      const { createsPerSecond } = JSON.parse(stdout) as { createsPerSecond: number };
      results.add(
        { title: `creates against a server that ${label}`, unit: "creates/s" },
        "etclite",
        createsPerSecond,
      );
    }
    await server.kill();
  }
}

const rangeRows = 20_000;
const measureMs = 3_000;

/** Measures the rows per second that SQLite returns for random ranges in the database of a stopped server. */
export async function rowsUpperBound({ rounds, results, keys }: Context, dataDir: string): Promise<void> {
  const driver = await sqliteDriver();
  const store = driver.open(join(dataDir, "member", "store", "store.db"), { readOnly: true });
  const range = store.prepare(
    `SELECT cur.key, log.value FROM cur JOIN log ON log.seq = cur.seq
      WHERE cur.key >= (SELECT key FROM log WHERE seq = ?) ORDER BY cur.key LIMIT ${rangeRows}`,
  );
  for (let round = 0; round < rounds; round++) {
    let rows = 0;
    const startMs = performance.now();
    while (performance.now() - startMs < measureMs) {
      rows += range.all(1 + Math.floor(Math.random() * keys)).length;
    }
    const perSecond = (rows * 1000) / (performance.now() - startMs);
    results.add({ title: "range reads directly from SQLite", unit: "keys/s" }, "etclite", perSecond);
  }
  store.close();
}
