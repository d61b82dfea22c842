import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { eventually } from "../lib/testing/eventually.ts";
import { type Circumstances, KilledRepairs } from "./killed-repairs.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-killed-"));
after(() => rmSync(root, { recursive: true, force: true }));

const first: Circumstances = { boot: "first", memoryBytes: 64_000_000 };
const openIn = (dir: string, changes: Partial<Circumstances> = {}) =>
  new KilledRepairs(dir, () => ({ ...first, ...changes }));

/** Starts a step that never ends. */
const kill = (dir: string, action: string): Promise<void> =>
  new Promise((hasStarted) => void openIn(dir).track(action, () => new Promise(() => hasStarted())));

async function afterKills(count: number, action = "repair"): Promise<string> {
  const dir = mkdtempSync(join(root, "stores-"));
  for (let done = 0; done < count; done++) await kill(dir, action);
  return dir;
}

describe("killed repairs", () => {
  it("are an obstacle from the second on, which names the memory limit", async () => {
    assert.equal(await openIn(await afterKills(1)).obstacle(), undefined);
    assert.match((await openIn(await afterKills(2)).obstacle())!, /memory limit of 64 MB/);
  });

  it("count only within one boot, and until the limit rises", async () => {
    const dir = await afterKills(2);

    assert.equal(await openIn(dir, { boot: "second" }).obstacle(), undefined);
    assert.equal(await openIn(dir, { memoryBytes: 65_000_000 }).obstacle(), undefined);
    assert.ok(await openIn(dir, { memoryBytes: 63_000_000 }).obstacle());
  });

  it("are counted across the steps that precede them, and block only their own", async () => {
    const dir = await afterKills(1, "rebase");
    await openIn(dir).track("repair", async () => {});
    await kill(dir, "rebase");

    assert.ok(await openIn(dir).obstacle("rebase"));
    assert.equal(await openIn(dir).obstacle("repair"), undefined);
  });

  it("do not include a step that has failed, which leaves no file", async () => {
    const dir = await afterKills(0);
    await assert.rejects(openIn(dir).track("repair", () => Promise.reject(new Error("ended"))));

    assert.deepEqual(readdirSync(dir), []);
  });

  it("do not include a step that has outlasted a shutdown", async () => {
    const dir = await afterKills(0);
    const stopping = new AbortController();
    const hang = () => new Promise(() => stopping.abort());
    void openIn(dir).track("repair", hang, stopping.signal);

    await eventually("the step is taken off", () => stopping.signal.aborted && readdirSync(dir).length === 0);
  });

  it("do not prevent a step if they cannot be recorded", async () => {
    assert.equal(await openIn(join(root, "missing")).track("repair", async () => "done"), "done");
  });
});
