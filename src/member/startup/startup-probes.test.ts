import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { httpGet } from "../../../test/framework/http.ts";
import { freePort } from "../../../test/framework/ports.ts";
import { configFromObject } from "../../config/from-object.ts";
import { silentLogger } from "../../lib/logger.ts";
import { openStartupProbes } from "./startup-probes.ts";

it("opens probes with auto TLS without a writable data directory if the data is in memory", async () => {
  // No directory can be created below a file, not even by root.
  const settings = {
    dataDir: join(import.meta.filename, "data"),
    autoTls: true,
    listenMetricsUrls: "https://127.0.0.1:0",
  };
  await assert.rejects(openStartupProbes(configFromObject(settings), silentLogger), /self-signed certs/);

  const inMemory = configFromObject({ ...settings, storageBackend: "memory" });
  const probes = await openStartupProbes(inMemory, silentLogger);
  await probes.stop(0);
});

it("reports no leader, so that etcd's alert rules fire for a member that cannot start", async (t) => {
  const port = await freePort();
  const config = configFromObject({
    storageBackend: "memory",
    listenMetricsUrls: `http://127.0.0.1:${port}`,
  });
  const probes = await openStartupProbes(config, silentLogger);
  t.after(() => probes.stop(0));

  assert.match((await httpGet(port, "/metrics")).body, /^etcd_server_has_leader 0$/m);
});
