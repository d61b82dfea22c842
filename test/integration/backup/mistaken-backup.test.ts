import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Etcd } from "../../../src/embed/etcd.ts";
import { scratchDir } from "../../framework/scratch.ts";

const root = scratchDir("mistaken-backup");

describe("a store without data", { timeout: 120_000 }, () => {
  it("does not start empty below a mount point without its drive", async () => {
    const dir = mkdtempSync(join(root, "host-"));
    mkdirSync(join(dir, "drive"));

    const start = Etcd.start({ dataDir: join(dir, "data"), backupTo: join(dir, "drive", "etclite") });
    await assert.rejects(start, /drive is empty, like a mount point/);
    assert.deepEqual(readdirSync(join(dir, "drive")), []);
  });

  it("neither restores nor replaces the backup of another name", async () => {
    const dir = mkdtempSync(join(root, "share-"));
    const backupTo = join(dir, "backup");
    mkdirSync(backupTo);
    const start = (name: string) =>
      Etcd.start({ name, dataDir: join(dir, name), backupTo, recovery: "automatic" });

    const first = await start("first");
    await first.client.kv.put("k", "v");
    await first.close();

    const files = readdirSync(backupTo, { recursive: true }).sort();
    await assert.rejects(start("second"), /written by first.*, not by second/);
    assert.deepEqual(readdirSync(backupTo, { recursive: true }).sort(), files);
  });
});
