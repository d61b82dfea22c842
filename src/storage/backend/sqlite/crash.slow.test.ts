/** A process that is killed at any time leaves an intact store with every acknowledged write. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { fileURLToPath } from "node:url";
import { Prng } from "../../../lib/testing/prng.ts";
import { compareCounts, compareWith, expectedOf } from "../testing/compare.ts";
import { crashHistory } from "../testing/crash-history.ts";
import { KnownHistory } from "../testing/known-history.ts";
import { openLocally } from "../testing/local-client.ts";
import { checkStore } from "./check/check.ts";

const crashes = Number(process.env["ETCLITE_TEST_CRASHES"] ?? 6);
const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
/** Start a new store after this many crashes, because the model slows down as it grows. */
const crashesPerStore = 6;

const launch = (child: string) => [
  ...("Deno" in globalThis ? ["run", "-A", "--no-check"] : []),
  fileURLToPath(new URL(`../testing/${child}`, import.meta.url)),
];
const tempDir = mkdtempSync(join(tmpdir(), "etclite-crash-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

interface Acknowledged {
  opened: number;
  written: number;
  durable: number;
}

/** Kills the child `lifeMs` after it opens the store; with `mustWrite`, not before its first write. */
async function runAndKill(dir: string, lifeMs: number, mustWrite: boolean): Promise<Acknowledged> {
  const acknowledged: Acknowledged = { opened: -1, written: 0, durable: 0 };
  const started = spawn(process.execPath, [...launch("crash-child.ts"), dir, String(seed)], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  let errors = "";
  started.stderr.on("data", (chunk: Buffer) => {
    errors += chunk;
  });
  let rest = "";
  let isOver = false;
  started.stdout.on("data", (chunk: Buffer) => {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop()!;
    for (const line of lines) {
      const [what, index] = line.split(" ") as [string, string];
      if (what === "open") {
        acknowledged.opened = Number(index);
        setTimeout(() => {
          isOver = true;
          if (!mustWrite || acknowledged.written > 0) started.kill("SIGKILL");
        }, lifeMs);
      } else if (what === "written") acknowledged.written = Number(index);
      else if (what === "durable") acknowledged.durable = Number(index);
    }
    if (isOver && acknowledged.written > 0) started.kill("SIGKILL");
  });
  const [status, signal] = (await once(started, "close")) as [number | null, string | null];
  assert.equal(signal, "SIGKILL", `child exited with status ${status}: ${errors}`);
  return acknowledged;
}

async function inspect(dir: string, acknowledged: Acknowledged, before: number): Promise<number> {
  assert.equal(acknowledged.opened, before, "the applied index changed between opens");
  const report = await checkStore(dir);
  assert.deepEqual(report.problems, []);
  const store = await openLocally(dir);
  try {
    const { appliedIndex, compactRevision, compactedRevision } = store.position;
    const atLeast = Math.max(acknowledged.opened, acknowledged.written, acknowledged.durable);
    assert.ok(
      appliedIndex >= atLeast,
      `index ${atLeast} was acknowledged, but the store is at ${appliedIndex}`,
    );
    assert.ok(compactedRevision <= compactRevision);
    const model = new KnownHistory({ ...crashHistory, seed }).modelAt(appliedIndex);
    assert.ok(model, `applied index ${appliedIndex} is not a memtable boundary`);
    const expected = expectedOf(model);
    compareWith(store, expected);
    compareCounts(store, expected);
    return appliedIndex;
  } finally {
    await store.close();
  }
}

for (let first = 0; first < crashes; first += crashesPerStore) {
  const count = Math.min(crashesPerStore, crashes - first);
  it(`survives ${count} kills (seed ${seed}, from ${first})`, { timeout: 120_000 }, async () => {
    const random = new Prng(seed, first);
    const dir = join(tempDir, String(first));
    let applied = 0;
    for (let crash = first; crash < first + count; crash++) {
      try {
        // On a busy host, all earlier runs may be killed before their first write.
        const mustWrite = applied === 0 && crash === first + count - 1;
        const lifeMs = random.below(random.pick([5, 50, 300]));
        applied = await inspect(dir, await runAndKill(dir, lifeMs, mustWrite), applied);
      } catch (error) {
        throw new Error(`seed ${seed}, crash ${crash}`, { cause: error });
      }
    }
    assert.ok(applied > 0, "nothing was ever written");
  });
}

const skip = spawnSync("strace", ["true"]).status !== 0 && "needs strace";

for (const mode of ["bulk load", "new database"]) {
  it(`a ${mode} syncs the deletion of its rollback journal before it creates the -wal file`, { skip }, () => {
    const dir = mkdtempSync(join(tempDir, "created-"));
    const command = [process.execPath, ...launch("create-child.ts"), dir, mode];
    const { status, stderr } = spawnSync("strace", ["-y", "-e", "trace=/^unlink,/^open,fsync", ...command], {
      encoding: "utf8",
    });
    assert.equal(status, 0, stderr);

    const beforeWal = stderr.split(/store\.db-wal", O_RDWR\|O_CREAT/)[0]!;
    const afterJournal = beforeWal.split("store.db-journal").at(-1)!;
    assert.match(afterJournal, /^fsync\(.*\/created-\w+>\)/m);
  });
}
