import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { configFromObject } from "../config/from-object.ts";
import { checkDiskSpaceForSnapshot, quarantineDataDir } from "./quarantine.ts";
import { claimDirs } from "./wal-binding.ts";

const segment = "0000000000000000-0000000000000001.wal";
const root = mkdtempSync(join(tmpdir(), "etclite-aside-"));
after(() => rmSync(root, { recursive: true, force: true }));

it("two quarantines in the same second keep both sets of data", async () => {
  const dataDir = join(root, "twice");
  const member = join(dataDir, "member");
  const now = new Date("2026-12-23T20:00:00.5Z");
  const kept: string[] = [];
  for (const text of ["first", "second"]) {
    mkdirSync(join(member, "snap", "etclite", "store"), { recursive: true });
    mkdirSync(join(member, "wal"), { recursive: true });
    writeFileSync(join(member, "snap", "etclite", "store", "store.db"), text);
    writeFileSync(join(member, "wal", segment), text);
    writeFileSync(join(member, "wal", "owner"), "");
    kept.push(...(await quarantineDataDir(configFromObject({ dataDir }), now)));
    assert.equal(existsSync(join(member, "snap", "etclite", "store")), false);
  }
  const textIn = (dir: string) =>
    [segment, "store/store.db"].flatMap((name) => {
      const path = join(dir, name);
      return existsSync(path) ? [readFileSync(path, "utf8")] : [];
    });
  assert.deepEqual(kept.map(textIn), [["first"], ["first"], ["second"], ["second"]]);
});

it("data is set aside while a member in a parent directory runs, but not while its own does", async (t) => {
  const outer = claimDirs({ dataDir: join(root, "outer"), walDir: undefined });
  t.after(() => outer.release());
  const dataDir = join(root, "outer", "inner");
  mkdirSync(join(dataDir, "member", "snap", "etclite", "store"), { recursive: true });
  const quarantine = () => quarantineDataDir(configFromObject({ dataDir }), new Date());

  const inner = claimDirs({ dataDir, walDir: undefined });
  await assert.rejects(quarantine(), /only after its member has closed it/);
  inner.release();

  const kept = await quarantine();
  assert.equal(kept.length, 1);
});

it("the error for insufficient snapshot space names the data to remove", async () => {
  const dataDir = join(root, "full");
  const config = configFromObject({ dataDir });
  const member = join(dataDir, "member");
  mkdirSync(join(member, "snap", "etclite", "store"), { recursive: true });
  await checkDiskSpaceForSnapshot(config, async () => 2_100_000);
  await assert.rejects(
    checkDiskSpaceForSnapshot(config, async () => 2_000_000),
    {
      message:
        "this member cannot use its data, and lacks disk space for a copy of the cluster's: about 2.1 MB are needed in " +
        `${join(member, "snap", "etclite")}, and 2.0 MB are free there; free disk space there`,
    },
  );
  const kept = join(member, "lost-20261223T190000Z");
  mkdirSync(kept);
  await assert.rejects(
    checkDiskSpaceForSnapshot(config, async () => 0),
    new RegExp(`if it is not needed: rm -r ${kept}$`),
  );
});

it("a member that cannot use its data needs no space for a database of the same size", async () => {
  const config = configFromObject({ dataDir: join(root, "second") });
  const store = join(config.dataDir, "member", "snap", "etclite", "store.2");
  mkdirSync(store, { recursive: true });
  writeFileSync(join(store, "store.db"), new Uint8Array(5_000_000));
  await checkDiskSpaceForSnapshot(config, async () => 4_000_000);
});
