/** Compares `ctl export` and `ctl import` with what etcdctl offers instead. */
import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../test/framework/exec.ts";
import { Random } from "../test/framework/random.ts";
import { cleanEnvironment, type ServerProcess } from "../test/framework/server-process.ts";
import { tool } from "../test/framework/tools.ts";
import { costOf } from "./command-cost.ts";
import { type Context, mebibytes, orderForRound, type Subject, sleep, withServer } from "./context.ts";
import type { Metric } from "./results.ts";

const comparedKeys = 100_000;
const putsPerTxn = 128;
/** The server's CPU time includes what it defers, such as writing its database. */
const settleMs = 2_000;
const timeoutMs = 1_800_000;

const cpuMetric = (title: string, ratioMax: number): Metric => ({
  title: `${title}, CPU time of the command and the server`,
  unit: "s",
  digits: 2,
  goal: { ratioMax },
});
const metrics = {
  export: cpuMetric("export", 0.8),
  import: cpuMetric("import into an empty cluster", 0.25),
  repeat: cpuMetric("the same import again", 2),
};

const keyOf = (index: number): string => `/bench/${String(index).padStart(8, "0")}`;

/** Writes the keys as an export, and with `hasTxns` also as inputs of `etcdctl txn`. */
function writeInputs({ applications }: Context, dir: string, count: number, hasTxns: boolean): void {
  const valueBytes = 2 * Math.ceil(128 * applications.valueScale);
  const random = new Random(1);
  const file = join(dir, "keys.json");
  mkdirSync(dir, { recursive: true });
  writeFileSync(file, "[\n");

  for (let first = 0; first < count; first += putsPerTxn) {
    const entries = Array.from({ length: Math.min(putsPerTxn, count - first) }, (_, at) => ({
      key: keyOf(first + at),
      value: Buffer.from(random.bytes(valueBytes / 2)).toString("hex"),
    }));
    appendFileSync(
      file,
      (first === 0 ? "" : ",\n") + entries.map((entry) => JSON.stringify(entry)).join(",\n"),
    );

    const puts = entries.map(({ key, value }) => `put ${key} ${value}\n`).join("");
    if (hasTxns) writeFileSync(join(dir, `txn-${first}`), `\n${puts}\n\n`);
  }
  appendFileSync(file, "\n]\n");
}

/** Runs a script in `dir`, and returns the CPU seconds of its commands and the server. */
async function cpuSecondsOf(script: string, client: string, server: ServerProcess, dir: string) {
  const env = {
    ...cleanEnvironment(),
    CLIENT: client,
    ETCDCTL_ENDPOINTS: server.url,
    ETCDCTL_CONFIG: "/dev/null",
  };
  const before = server.cpuSeconds();
  const { stdout } = await mustExec("bash", ["-ec", `${script} >output; times`], {
    cwd: dir,
    env,
    timeoutMs,
  });
  await sleep(settleMs);

  const times = [...stdout.matchAll(/(\d+)m([\d.]+)s/g)];
  const commands = times.reduce(
    (sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds),
    0,
  );
  return commands + server.cpuSeconds() - before;
}

async function measure(context: Context, subject: Subject, dir: string, count: number): Promise<void> {
  const isEtcd = subject.name === "etcd";
  const client = isEtcd ? await tool("etcdctl") : subject.binary;
  const output = (): string => readFileSync(join(dir, "output"), "utf8");

  await withServer(context, subject, async (server) => {
    const run = async (script: string, ...measured: Metric[]): Promise<void> => {
      const seconds = await cpuSecondsOf(script, client, server, dir);
      for (const metric of measured) context.results.add(metric, subject.name, seconds);
    };

    if (isEtcd) {
      await run('for file in txn-*; do "$CLIENT" txn <"$file"; done', metrics.import);
      await run(
        '"$CLIENT" get --prefix /bench/ -w json --command-timeout 1m',
        metrics.export,
        metrics.repeat,
      );
      assert.equal(JSON.parse(output()).kvs.length, count);
      return;
    }

    await run('"$CLIENT" ctl import keys.json', metrics.import);
    await run('"$CLIENT" ctl export /bench/', metrics.export);
    assert.ok(
      output() === readFileSync(join(dir, "keys.json"), "utf8"),
      "the export differs from the import",
    );
    await run('"$CLIENT" ctl import keys.json', metrics.repeat);
    assert.equal(output(), `Keys: 0 created, 0 updated, 0 deleted, ${count} unchanged.\n`);
  });
}

/** Measures the commands alone, on the large store. */
async function measureMemory(context: Context, subject: Subject, dir: string): Promise<void> {
  writeInputs(context, dir, context.keys, false);
  const file = join(dir, "keys.json");

  await withServer(context, subject, async ({ url }) => {
    const run = async (name: string, argument: string, goal: Metric["goal"]): Promise<Buffer> => {
      const args = ["ctl", name, argument, `--endpoints=${url}`, "--command-timeout=1m"];
      const { anonymousMiB } = await costOf(subject.binary, args, join(dir, name));
      const title = `${name} of ${context.keys.toLocaleString("en")} keys, peak anonymous memory of the command`;
      context.results.add({ title, unit: "MiB", goal }, subject.name, anonymousMiB);
      return readFileSync(join(dir, name, "log"));
    };

    await run("import", file, undefined);
    const exported = await run("export", "/bench/", { max: 64 });
    assert.ok(exported.equals(readFileSync(file)), "the export differs from the import");
    console.error(`the file has ${mebibytes(exported.length).toFixed(0)} MiB`);
  });
}

export async function provisioning(context: Context, selected: ReadonlySet<string>): Promise<void> {
  const dir = join(context.dir, "provisioning");
  try {
    if (selected.has("import-cpu")) {
      const count = Math.ceil(comparedKeys * context.scale);
      writeInputs(context, dir, count, true);
      for (let round = 0; round < context.rounds; round++) {
        for (const subject of orderForRound(context, round)) await measure(context, subject, dir, count);
      }
    }
    if (selected.has("import-memory")) await measureMemory(context, context.subjects.at(-1)!, dir);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
