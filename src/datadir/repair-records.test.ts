import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { names } from "./layout.ts";
import { listRepairs, recordRepair } from "./repair-records.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-repairs-"));
after(() => rmSync(root, { recursive: true, force: true }));

function repair(stores: string, name: string, lostNothing: boolean): Promise<void> {
  const quarantine = join(stores, name);
  mkdirSync(quarantine);
  return recordRepair(stores, { quarantine, isAutomatic: true, lostNothing });
}

it("deletes the old files of earlier lossless repairs, unless the latest repair has lost data", async () => {
  const stores = mkdtempSync(join(root, "stores-"));
  await repair(stores, "lost-1", true);
  await repair(stores, "lost-2", false);
  assert.deepEqual(readdirSync(stores).sort(), ["lost-1", "lost-2"]);

  await repair(stores, "lost-3", true);
  assert.deepEqual(readdirSync(stores).sort(), ["lost-2", "lost-3"]);
  assert.deepEqual(await listRepairs(stores), [
    { quarantine: join(stores, "lost-2"), isAutomatic: true, lostNothing: false },
    { quarantine: join(stores, "lost-3"), isAutomatic: true, lostNothing: true },
  ]);
});

it("keeps old files without a readable record, and those that an operator has renamed", async () => {
  const stores = mkdtempSync(join(root, "stores-"));
  await repair(stores, "renamed", true);
  for (const name of ["lost-1", "lost-2"]) mkdirSync(join(stores, name));
  writeFileSync(join(stores, "lost-2", names.repairRecord), '{"lostNothing":tr');

  await repair(stores, "lost-3", true);
  assert.deepEqual(readdirSync(stores).sort(), ["lost-1", "lost-2", "lost-3", "renamed"]);
});
