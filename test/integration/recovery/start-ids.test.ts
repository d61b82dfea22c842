/** A peer waits for only one start of a member, so a check and its repair must count as the same one. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { configFromObject } from "../../../src/config/from-object.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { superviseMember } from "../../../src/member/supervise-member.ts";
import { databaseOf, zeroHeader } from "../../framework/corrupt-files.ts";
import { freePort } from "../../framework/ports.ts";

it("announces each start of a member under one ID of its own", { timeout: 240_000 }, async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), "etclite-start-ids-"));
  t.after(() => rmSync(dataDir, { recursive: true, force: true }));

  const url = `http://127.0.0.1:${await freePort()}`;
  const config = configFromObject({
    name: "a",
    dataDir,
    listenClientUrls: "http://127.0.0.1:0",
    advertiseClientUrls: "http://127.0.0.1:0",
    listenPeerUrls: url,
    initialAdvertisePeerUrls: url,
    initialCluster: `a=${url},b=http://127.0.0.1:${await freePort()}`,
  });

  function startAndStop(): Promise<void> {
    const stop = new AbortController();
    const options = { config, logger: silentLogger, peers: true, mayWait: () => false };
    return superviseMember({ ...options, signal: stop.signal, onServing: () => stop.abort() });
  }
  await startAndStop();

  /** The repair announces itself for as long as it waits for the peer, which does not run. */
  async function idsOfStart(): Promise<string[]> {
    zeroHeader(databaseOf(dataDir));

    const ids = new Set<string>();
    let hasEnded = false;
    const ended = startAndStop().finally(() => (hasEnded = true));

    const poll = async () => {
      const response = await fetch(`${url}/version`).catch(() => undefined);
      await response?.body?.cancel().catch(() => {});

      const id = response?.headers.get("x-etclite-checking");
      if (id) ids.add(id);
      return hasEnded;
    };
    await Promise.all([ended, eventually("the start ends", poll, { timeoutMs: 100_000, intervalMs: 20 })]);
    return [...ids];
  }

  const [earlier, later] = [await idsOfStart(), await idsOfStart()];
  assert.deepEqual([earlier.length, later.length], [1, 1]);
  assert.notEqual(earlier[0], later[0]);
});
