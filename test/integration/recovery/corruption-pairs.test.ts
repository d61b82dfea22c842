/**
 * Recovers a single member from every pair of faults in its database and its WAL. The results are compared
 * only with each other and with the faults, so the test needs no model of the recovery.
 */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { shareOf } from "../../../src/lib/testing/share.ts";
import {
  corruptText,
  databaseOf,
  removeSegments,
  revertLeaf,
  segmentsOf,
  truncateWalAt,
  zeroHeader,
  zeroLeaf,
  zeroTable,
} from "../../framework/corrupt-files.ts";
import { type Cell, table } from "../../framework/table.ts";
import { AgedMember, allKeys, type BackupState, backupStates, keyOf, valueOfKey } from "./aged-member.ts";
import { ReadErrorBurst } from "./injected-host.ts";

/** In the order in which they are injected: a later fault may destroy what an earlier one searches for. */
const faults = {
  stale: (dir: string, earlier: Buffer) => revertLeaf(databaseOf(dir), earlier, "cur", keyOf("uploaded", 11)),
  meta: (dir: string) => zeroTable(databaseOf(dir), "meta"),
  "old value": (dir: string) => corruptText(databaseOf(dir), valueOfKey(keyOf("oldest"))),
  "new value": (dir: string) => corruptText(databaseOf(dir), valueOfKey(keyOf("later"))),
  log: (dir: string) => zeroLeaf(databaseOf(dir), "log", keyOf("oldest")),
  cur: (dir: string) => zeroLeaf(databaseOf(dir), "cur", keyOf("oldest")),
  header: (dir: string) => zeroHeader(databaseOf(dir)),
  "no database": (dir: string) => rmSync(databaseOf(dir)),

  early: (dir: string) => corruptText(segmentsOf(dir), valueOfKey(keyOf("early"))),
  late: (dir: string) => corruptText(segmentsOf(dir), valueOfKey(keyOf("late"))),
  end: (dir: string) => truncateWalAt(dir, valueOfKey(keyOf("last"))),
  "no segments": removeSegments,
};
type Fault = keyof typeof faults;

/** One corruption includes another if it has all of its faults. */
type Corruptions = Readonly<Record<string, readonly Fault[]>>;

const ofDatabase: Corruptions = {
  intact: [],
  "old value": ["old value"],
  "new value": ["new value"],
  meta: ["meta"],
  // That page holds the old value.
  "log page": ["old value", "log"],
  "cur page": ["cur"],
  "stale page": ["stale"],
  header: ["header"],
  "log + cur pages": ["old value", "log", "cur"],
  "meta + header": ["meta", "header"],
  missing: ["stale", "meta", "old value", "new value", "log", "cur", "header", "no database"],
};

const ofWal: Corruptions = {
  intact: [],
  "early frame": ["early"],
  "late frame": ["late"],
  end: ["end"],
  "early + late frames": ["early", "late"],
  "late frame + end": ["late", "end"],
  missing: ["early", "late", "end", "no segments"],
};

interface Pair {
  readonly database: string;
  readonly wal: string;
  readonly faults: readonly Fault[];
}

const pairOf = (database: string, wal: string): Pair => ({
  database,
  wal,
  faults: [...ofDatabase[database]!, ...ofWal[wal]!],
});

const pairs = Object.keys(ofDatabase).flatMap((database) =>
  Object.keys(ofWal).map((wal) => pairOf(database, wal)),
);

const includes = (larger: Pair, smaller: Pair): boolean =>
  smaller.faults.every((fault) => larger.faults.includes(fault));

interface Outcome extends Pair {
  /** The keys that a client can read after the recovery loop. */
  readonly served: readonly string[];
  /** The number of keys that `utl repair` keeps instead of the loop. Undefined if the loop keeps all. */
  readonly repaired?: number;
  /** The number that it keeps after the loop. Undefined unless the loop serves fewer than `repaired`. */
  readonly repairedLater?: number;
}

/**
 * A member that cannot start without giving up keys leaves them on its disk, for an operator. It must not
 * serve an older copy instead, although it would with more faults.
 */
const keysLeft = ({ served, repairedLater = 0 }: Outcome): number =>
  served.length > 0 ? served.length : repairedLater;

const slow = { timeout: 600_000 };

describe("a single member with `recovery: automatic`", () => {
  const root = mkdtempSync(join(tmpdir(), "etclite-pairs-"));
  let member: AgedMember;
  before(async () => {
    member = await AgedMember.create(root);
  }, slow);
  after(() => rmSync(root, { recursive: true, force: true }));

  async function corrupt(backup: BackupState, pair: Pair): Promise<void> {
    member.reset(backup);
    for (const [name, inject] of Object.entries(faults)) {
      if (pair.faults.includes(name as Fault)) await inject(member.dataDir, member.earlierDatabase);
    }
  }

  async function outcomeOf(backup: BackupState, pair: Pair): Promise<Outcome> {
    await corrupt(backup, pair);
    const served = await member.keysAfterLoop();
    if (served.length === allKeys.length) return { ...pair, served };
    const returnToResult = member.saveFiles();

    await corrupt(backup, pair);
    const repaired = (await member.keysAfterUtl()).length;
    if (served.length >= repaired) return { ...pair, served, repaired };

    returnToResult();
    const repairedLater = (await member.keysAfterUtl()).length;
    return { ...pair, served, repaired, repairedLater };
  }

  it("keeps the writes before a corrupt frame if the table `meta` is lost", slow, async () => {
    await corrupt("lagging", pairOf("meta", "late frame"));
    const served = await member.keysAfterLoop();

    const beforeFrame = allKeys.slice(0, allKeys.indexOf(keyOf("late")));
    const lost = beforeFrame.filter((key) => !served.includes(key));
    assert.equal(lost.length, 0, `${lost.length} of ${beforeFrame.length} keys are lost`);
  });

  it("keeps a corrupt value that the backup has if the end of the WAL is lost", slow, async () => {
    await corrupt("current", pairOf("old value", "end"));
    assert.equal((await member.keysAfterLoop()).length, allKeys.length);
  });

  it("keeps every write of an intact WAL whose reads fail briefly during the recovery", slow, async () => {
    const rows: Cell[][] = [];
    let scan = 1;
    for (; ; scan++) {
      await corrupt("lagging", pairOf("header", "intact"));
      let served = await keysDespiteBurst(member, scan);
      if (served === undefined) break;

      // A start may fail because of the errors, if the next one succeeds.
      if (served.length === 0) served = await member.keysAfterLoop();
      if (served.length < allKeys.length) rows.push([scan, served.length]);
    }

    assert.ok(scan > 1, "the recovery has not opened the WAL");
    assertNoRows(["First scan that fails", "Keys"], rows);
  });

  for (const backup of shareOf(backupStates)) {
    describe(`with every pair of faults (backup: ${backup})`, () => {
      const outcomes: Outcome[] = [];
      before(async () => {
        for (const pair of pairs) outcomes.push(await outcomeOf(backup, pair));
      }, slow);

      it("keeps every key if the database is intact, or both the WAL and the backup are", () => {
        const hasIntactCopy = ({ database, wal }: Pair) =>
          database === "intact" || (wal === "intact" && backup !== "none");
        const losses = outcomes.filter(hasIntactCopy).filter(({ served }) => served.length < allKeys.length);

        const rows = losses.map(({ database, wal, served }) => [database, wal, served.length]);
        assertNoRows(["Database", "WAL", "Keys"], rows);
      });

      it("never keeps more keys with more faults", () => {
        const head = ["Database", "WAL", "Keys", "With more: database", "WAL", "Keys", "Keys that it lacks"];
        const rows = outcomes.flatMap((outcome) => gainsFromMoreFaults(outcome, outcomes));
        assertNoRows(head, rows);
      });

      it("keeps as many keys as `utl repair`, or leaves them for that command", () => {
        const hasRepaired = outcomes.some(({ repaired = 0 }) => repaired > 0);
        const hasLosses = outcomes.some(({ repaired }) => repaired !== undefined);
        assert.ok(hasRepaired || !hasLosses, "the command has failed for every pair");

        const head = ["Database", "WAL", "Loop", "`utl repair`", "`utl repair` after the loop"];
        assertNoRows(head, outcomes.flatMap(lossAgainstUtl));
      });
    });
  }
});

/** Resolves with undefined if the member has fewer scans of its WAL than `firstScan`. */
async function keysDespiteBurst(member: AgedMember, firstScan: number): Promise<string[] | undefined> {
  using burst = new ReadErrorBurst(firstScan);
  const served = await member.keysAfterLoop();
  return burst.scans < firstScan ? undefined : served;
}

/** Returns a row for the best outcome that includes the faults of `outcome`, if it has more keys. */
function gainsFromMoreFaults(outcome: Outcome, outcomes: readonly Outcome[]): Cell[][] {
  const withMore = outcomes.filter((other) => includes(other, outcome));
  const best = withMore.reduce((a, b) => (b.served.length > a.served.length ? b : a), outcome);
  if (best.served.length <= keysLeft(outcome)) return [];

  const cellsOf = (one: Outcome) => [one.database, one.wal, keysLeft(one)];
  const lacking = outcome.served.filter((key) => !best.served.includes(key));
  return [[...cellsOf(outcome), ...cellsOf(best), lacking.length]];
}

/**
 * Returns a row if the loop serves fewer keys than `utl repair` keeps, and has changed the data. Every start
 * writes to the files, so the data counts as unchanged if the command still keeps as many.
 */
function lossAgainstUtl({ database, wal, served, repaired, repairedLater }: Outcome): Cell[][] {
  if (repaired === undefined || repairedLater === undefined) return [];
  return repairedLater < repaired ? [[database, wal, served.length, repaired, repairedLater]] : [];
}

function assertNoRows(head: readonly string[], rows: readonly Cell[][]): void {
  assert.ok(rows.length === 0, `violations, with ${allKeys.length} keys written:\n${table(head, rows)}\n`);
}
