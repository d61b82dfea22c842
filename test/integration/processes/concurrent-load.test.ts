import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { loadTimeoutMs, longTimeoutFlags, runConcurrentLoad } from "../../framework/concurrent-load.ts";
import { startFromSource } from "../../framework/source-server.ts";

it("a fresh server completes bursts of calls on several connections", {
  timeout: loadTimeoutMs,
}, async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-load-"));
  const server = await startFromSource({ dir, flags: longTimeoutFlags });
  try {
    await runConcurrentLoad(server.clientPort);
  } finally {
    await server.kill();
    rmSync(dir, { recursive: true });
  }
});
