/** etcd has no value that turns some periodic work off, so operators set an interval of months. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { entries } from "../../../src/config/config.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { freePort } from "../../framework/ports.ts";
import { overflowsIn } from "../../framework/timer-overflows.ts";

const longMs = 2000 * 3_600_000;

it("a cluster serves with every duration beyond the limit of setTimeout", { timeout: 120_000 }, async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-durations-"));
  const durations = entries.filter(([, { kind }]) => kind.type === "duration");
  const settings = {
    ...Object.fromEntries(durations.map(([field]) => [field, longMs])),
    autoCompactionRetention: "2000h",
    backupTo: join(dir, "backup"),
    recovery: "off",
    onLog() {},
  } as const;

  const urls = { a: `http://127.0.0.1:${await freePort()}`, b: `http://127.0.0.1:${await freePort()}` };
  const start = (name: keyof typeof urls) =>
    Etcd.start({
      ...settings,
      name,
      dataDir: join(dir, name),
      listenClientUrls: "http://127.0.0.1:0",
      listenPeerUrls: urls[name],
      initialAdvertisePeerUrls: urls[name],
      initialCluster: `a=${urls.a},b=${urls.b}`,
    });

  const serve = async () => {
    const [a, b] = await Promise.all([start("a"), start("b")]);
    const watch = new AbortController();
    try {
      const body = JSON.stringify({ create_request: { key: btoa("idle"), progress_notify: true } });
      const response = await fetch(`${b.endpoint}/v3/watch`, { method: "POST", body, signal: watch.signal });
      await response.body!.getReader().read();

      await a.client.kv.put("k", "v", { timeoutMs: longMs });
      assert.equal((await b.client.kv.get("k"))?.value, "v");
    } finally {
      watch.abort();
      await Promise.all([a.close(), b.close()]);
    }
  };

  try {
    assert.deepEqual(await overflowsIn(serve), []);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
});
