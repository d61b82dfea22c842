import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { ConfigError } from "../config/config.ts";
import { silentLogger } from "../lib/logger.ts";
import { type LocalCluster, type LocalClusterOptions, startLocalCluster } from "./local-cluster.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-local-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const fatal: Error[] = [];
const start = (options: Partial<LocalClusterOptions> & { members: number }): Promise<LocalCluster> =>
  startLocalCluster({ logger: silentLogger, onFatal: (error) => fatal.push(error), ...options });

async function call<Body>(endpoint: string, path: string, request: object): Promise<Body> {
  const response = await fetch(`${endpoint}/v3/${path}`, { method: "POST", body: JSON.stringify(request) });
  assert.equal(response.status, 200);
  return (await response.json()) as Body;
}

const namesIn = ({ servers }: LocalCluster): string[] =>
  servers[0]!.server.cluster
    .members()
    .map(({ name, isLearner }) => (isLearner ? `${name} (learner)` : name))
    .toSorted();

describe("an in-process cluster", () => {
  it("keeps its data and can grow across restarts on different ports", {
    timeout: 120_000,
  }, async () => {
    const dataDir = join(dir, "grows");
    for (const [members, names] of [
      [1, ["m1"]],
      [3, ["m1", "m2", "m3"]],
    ] as const) {
      const cluster = await start({ members, dataDir });
      try {
        assert.deepEqual(namesIn(cluster), names);
        const last = cluster.endpoints.at(-1)!;
        const key = btoa("a");
        if (members === 1) await call(last, "kv/put", { key, value: btoa("kept") });
        const { kvs } = await call<{ kvs?: { value: string }[] }>(last, "kv/range", { key });
        assert.equal(atob(kvs?.[0]?.value ?? ""), "kept");
      } finally {
        await cluster.close();
      }
    }
    await assert.rejects(start({ members: 2, dataDir }), (error) => {
      assert.ok(error instanceof ConfigError);
      assert.match(error.message, /contains data for 3 members: --members is 2, but must be at least 3$/);
      return true;
    });
    assert.deepEqual(fatal, []);
  });

  it("fails if one member cannot start while the others wait for it", {
    timeout: 60_000,
  }, async () => {
    const dataDir = join(dir, "broken");
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, "m2"), "not a directory");
    await assert.rejects(start({ members: 3, dataDir }), /m2/);
    rmSync(join(dataDir, "m2"));
    const cluster = await start({ members: 3, dataDir });
    await cluster.close();
  });

  it("aborts startup while members wait for each other", { timeout: 60_000 }, async () => {
    const reason = new Error("enough");
    const dataDir = join(dir, "stopped");
    await assert.rejects(start({ members: 3, dataDir, signal: AbortSignal.abort(reason) }), reason);
  });
});
