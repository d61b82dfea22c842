import assert from "node:assert/strict";
import { it } from "node:test";
import { readCatalog } from "../catalog.ts";
import { EncryptedTarget } from "../encrypted-target.ts";
import { generateKeyFile } from "../keys.ts";
import { link, TestBackup } from "../testing/test-backup.ts";
import { keysFrom } from "../testing/test-keys.ts";
import { MeteredTarget } from "./metered-target.ts";

it("lets a restore with a key recognize a deposed leader's unencrypted upload", async () => {
  const backup = new TestBackup();
  const first = backup.timeline({}, "snapshot 10", "entries 11-20", "entries 21-30");
  backup.timeline({ parent: link(first, 20) }, "entries 21-40");
  const encrypted = new EncryptedTarget(backup.target, await keysFrom(await generateKeyFile()));
  const { histories } = await readCatalog(new MeteredTarget(encrypted, new AbortController().signal));
  assert.equal(histories.length, 1);
});
