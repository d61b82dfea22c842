/** Tests the `RepairSite` of a real data directory. */
import assert from "node:assert/strict";
import { globSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, describe, it } from "node:test";
import { databaseIn, occupantOf } from "../../datadir/etcd-guard-file.ts";
import { readHistoryState } from "../../datadir/history-state.ts";
import { memberDirOf, names, storesDirOf } from "../../datadir/layout.ts";
import { listRepairs } from "../../datadir/repair-records.ts";
import { stopSnapshotHeader } from "../../datadir/stop-snapshot-header.ts";
import { bindWal, readBinding } from "../../datadir/wal-binding.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { openCorruptionJournal } from "../../storage/backend/sqlite/check/corruption-journal.ts";
import { openLocally } from "../../storage/backend/testing/local-client.ts";
import { brokenSuffix, segmentName } from "../../storage/wal/segment-name.ts";
import { committed, databaseOf, keysOf, logTo, walOf } from "../testing/member-log.ts";
import type { Staging } from "./base-source.ts";
import { surveyWalIn, tryRepair, withSiteIn } from "./perform.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-repair-site-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** The WAL has the keys "k2" to "k4", and the database is missing. */
async function newDataDir() {
  const dataDir = mkdtempSync(join(root, "data-"));
  const stores = storesDirOf(dataDir);
  const [store, log] = [join(stores, names.database), join(memberDirOf(dataDir), "wal")];
  for (const dir of [store, log]) mkdirSync(dir, { recursive: true });

  const { disk } = await walOf(committed(logTo(4)));
  const segment = join(log, basename(disk.paths()[0]!));
  writeFileSync(segment, disk.contentOf(disk.paths()[0]!));
  return { dirs: { dataDir, walDir: undefined as string | undefined }, stores, store, log, segment };
}

function repair(dirs: Parameters<typeof withSiteIn>[0], signal?: AbortSignal) {
  const rebuilder = {
    withSite: withSiteIn(dirs, signal),
    surveyWal: () => surveyWalIn(dirs, signal),
    clock: systemClock,
  };
  return tryRepair({ action: "repair", lossMax: "nothing", isListedAlone: true }, rebuilder);
}

/** Binds the WAL, and writes the header of the member's own snapshot. */
async function writeSnapshot(
  { dirs, stores, log }: Awaited<ReturnType<typeof newDataDir>>,
  position: object,
) {
  await bindWal({ stores, log });
  const { storeId } = await readBinding({ stores, log });
  writeFileSync(databaseIn(memberDirOf(dirs.dataDir)), stopSnapshotHeader("1", { storeId, position }));
}

describe("the snapshot of the last stop", () => {
  it("joins the old files of a repair only if it is within the WAL", async () => {
    const joinsAt = async (appliedIndex: number) => {
      const data = await newDataDir();
      renameSync(data.segment, join(data.log, segmentName(0, 3).name));
      await writeSnapshot(data, { appliedIndex, appliedTerm: 1, revision: 1 });

      const quarantine = await withSiteIn(data.dirs)(async (site) => {
        await site.stage(async ({ createPath }) => mkdirSync((await createPath()).dir));
        return site.install({ report: { recoveredIndex: 4 }, isAutomatic: true, lostNothing: true });
      });
      const [kept] = globSync(join(data.dirs.dataDir, "**", "lost-*", "db*"));
      return kept!.startsWith(quarantine);
    };

    for (const index of [1, 2, 4, 5]) assert.equal(await joinsAt(index), index === 2 || index === 4);
  });

  it("is deleted before a repair changes the intact database that it was taken from", async () => {
    const data = await newDataDir();
    const database = await openLocally(data.store);
    await database.close();
    await writeSnapshot(data, database.position);

    await withSiteIn(data.dirs)((site) => site.updateOld(4, async () => {}));
    assert.equal(await occupantOf(memberDirOf(data.dirs.dataDir)), "guard");
    assert.deepEqual(globSync(join(data.dirs.dataDir, "**", "lost-*")), []);
  });
});

describe("the repair of a data directory", () => {
  it("leaves out the entries that the journal has as rejected, also from the WAL, and records its bump", async () => {
    const { dirs, stores, store } = await newDataDir();
    const journal = await openCorruptionJournal(store);
    await journal.append({ event: "detected", error: "a row is corrupt" });
    await journal.append({ event: "rejected", index: 3, location: "log row 1" });

    await repair(dirs);
    const database = await openLocally(store);
    const [keys, { appliedIndex }] = [keysOf(database), database.position];
    await database.close();

    assert.equal(keys, "k2 k4");
    assert.deepEqual((await surveyWalIn(dirs))!.baseIndexes, [appliedIndex]);
    assert.equal((await readHistoryState(stores)).kind, "uncompared");
  });

  it("marks the old files as dispensable only without a loss, and without a WAL that was replaced earlier", async () => {
    const lostNothingWith = async (hasReplacedWal: boolean, lostNothing = true) => {
      const { dirs, stores, segment } = await newDataDir();
      if (hasReplacedWal) writeFileSync(`${segment}.${basename(segment)}${brokenSuffix}`, "");

      await withSiteIn(dirs)(async (site) => {
        await site.stage(async ({ createPath }) => mkdirSync((await createPath()).dir));
        await site.install({ report: { recoveredIndex: 4 }, isAutomatic: true, lostNothing });
      });
      assert.equal((await surveyWalIn(dirs))!.end.index, 4);
      assert.equal((await readHistoryState(stores)).kind, "in sync");

      const [recorded] = await listRepairs(stores);
      assert.equal(
        readdirSync(recorded!.quarantine).some((name) => name.endsWith(brokenSuffix)),
        hasReplacedWal,
      );
      return recorded!.lostNothing;
    };
    assert.equal(await lostNothingWith(false), true);
    assert.equal(await lostNothingWith(true), false);
    assert.equal(await lostNothingWith(false, false), false);
  });

  it("reads the old database if there is one", async () => {
    const { dirs, store } = await newDataDir();
    const openOld = () =>
      withSiteIn(dirs)(async (site) => {
        const old = await site.openOld();
        old.close();
        return old.position.revision;
      });
    await assert.rejects(openOld(), /the database is missing/);

    await (await databaseOf(logTo(3), await openLocally(store))).close();
    assert.equal(await openOld(), 3);
  });

  it("is blocked by a WAL directory that may be unmounted, and by a database that awaits its installation", async () => {
    const { dirs, stores } = await newDataDir();
    const unmounted = { ...dirs, walDir: join(root, "unmounted") };
    assert.equal((await repair(unmounted)).kind, "blocked");
    assert.equal(await surveyWalIn(unmounted), undefined);

    mkdirSync(join(stores, names.repaired));
    assert.equal((await repair(dirs)).kind, "blocked");
  });

  it("uses a WAL directory elsewhere that has the ID of the data directory", async () => {
    const { dirs, stores } = await newDataDir();
    const walDir = mkdtempSync(join(root, "wal-"));
    rmSync(join(memberDirOf(dirs.dataDir), "wal"), { recursive: true });
    await bindWal({ stores, log: walDir });

    assert.equal(await withSiteIn({ ...dirs, walDir })(async ({ files }) => files.dir), walDir);
  });

  it("neither completes a new database nor changes the old one after a shutdown", async () => {
    const { dirs } = await newDataDir();
    const stopping = new AbortController();
    const withSite = withSiteIn(dirs, stopping.signal);

    await withSite(async (site) => {
      const build = async ({ createPath }: Staging) => {
        mkdirSync((await createPath()).dir);
        stopping.abort(new Error("stopped"));
      };
      await assert.rejects(site.stage(build), /stopped/);
      await assert.rejects(
        site.updateOld(4, async () => {}),
        /stopped/,
      );
    });
    await assert.rejects(
      withSite(async () => {}),
      /stopped/,
    );
  });

  it("does not touch the cache of a shared log", async () => {
    const { dirs, stores } = await newDataDir();
    writeFileSync(join(stores, names.sharedLogMarker), "{}");
    assert.match((await repair(dirs)).reason, /is the cache of a shared log/);
  });
});
