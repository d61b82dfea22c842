/** Tests the log output and shutdown of a member whose peers never start. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster, flagsOf } from "../../framework/cluster/cluster.ts";
import { freePort } from "../../framework/ports.ts";

describe("a member whose peers never start", () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-lonely-"));
  after(() => rmSync(dir, { recursive: true, force: true }));

  it("logs its settings, never reports ready, and exits on SIGTERM", {
    timeout: 120_000,
  }, async () => {
    const { members } = await Cluster.create({ dir, size: 2 });
    const member = members[0]!;
    const metricsUrl = `http://127.0.0.1:${await freePort()}`;
    member.start(
      flagsOf(members, [`--listen-metrics-urls=${metricsUrl}`, "--snapshot-catchup-entries=1000"]),
    );
    await eventually(
      "it is listening",
      () => member.log().includes('"now serving peer/client/metrics"'),
      despiteErrors,
    );
    const responses = ["/livez", "/health"].map(async (path) => (await fetch(metricsUrl + path)).status);
    assert.deepEqual(await Promise.all(responses), [200, 503]);
    await member.stop();
    const lines = member
      .log()
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    const findLog = (message: string) => lines.find(({ msg }) => msg === message);
    const started = findLog("starting an etcd server");
    assert.equal(started?.["snapshot-catchup-entries"], 1000);
    assert.equal(started?.["member-initialized"], false);
    assert.equal(findLog("received signal; shutting down")?.["signal"], "terminated");
    assert.equal(findLog("ready to serve client requests"), undefined);
  });
});
