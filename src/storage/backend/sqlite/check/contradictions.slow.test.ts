/**
 * Rows that pass their checksums, but contradict each other. Each case leaves as much as possible consistent,
 * so that it depends on one rule of the check.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { LeaseId } from "../../../../lib/ids.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { rev } from "../../testing/contract-subject.ts";
import { latestLogRow, logRows, rewriteRow } from "../../testing/edit-rows.ts";
import { bytesOf, HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { keyPartChecksum, leasedChecksum, metaRowChecksum } from "../format/checksums.ts";
import { blocksBucket } from "../format/free-blocks.ts";
import { leaseBytes, type RecordFields } from "../format/key-metadata.ts";
import { decodeKeyedRecord, encodeKeyedRecord, encodeRecord, fieldsOf, type Row } from "../format/record.ts";
import { fileName, type KeyColumns } from "../format/schema.ts";
import { prepareStateUpdate, readState, type State, values } from "../format/state.ts";
import { blockBytes, formatReference, referenceOf, valueFileOf } from "../format/value-file.ts";
import { checkOnce } from "./check.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-contradictions-"));
after(() => rmSync(root, { recursive: true, force: true }));

type Edit = (db: SqliteDatabase, dir: string) => void;

/** A compaction has started, but has removed nothing yet. */
async function createStore(dir: string): Promise<void> {
  const history = new HistoryBuilder().put("obsolete").put("obsolete").put("changed", "before");
  history.put("gone").delete("gone").put("one", "1").compactTo(history.revision);
  history.put("changed", "after").put("leased", "", 7n).put("deleted").delete("deleted");
  for (let i = 0; i < 9; i++) history.put("at milestone", `${i}`);
  for (let i = 0; i < 19; i++) history.put("hot", `${i}`);
  history.put("large 1", "x".repeat(3000)).put("large 2", "x".repeat(3000)).put("k".repeat(400));

  const store = await openLocally(dir, { pageSize: 512 });
  await store.write(history.memtable());
  await store.close();
}

function versionOf(db: SqliteDatabase, key: string, chain: number): Row {
  return logRows(db).find((row) => row.key === key && row.chain === chain)!;
}

function rewriteVersion(
  db: SqliteDatabase,
  row: Row,
  changes: Partial<RecordFields>,
  { key = row.storedKey(), value = row.value } = {},
): void {
  const record = encodeRecord(key, fieldsOf(row, changes), value);
  db.prepare("UPDATE log SET record = ? WHERE seq = ?").run(record, row.seq);
}

/** Changes a key's latest version in `log` and in `cur`. */
function inBoth(key: string, changes: Partial<RecordFields>): Edit {
  return (db) => {
    for (const table of ["cur", "log"] as const) rewriteRow(db, table, key, changes);
  };
}

function withState(changes: (state: State) => Partial<State>): Edit {
  return (db) => {
    const state = readState(db, "");
    prepareStateUpdate(db).run(...values({ ...state, ...changes(state) }));
  };
}

function withExtents(key: string, extentsOf: (db: SqliteDatabase) => { start: number; end: number }[]): Edit {
  return (db) => {
    const row = latestLogRow(db, key);
    rewriteVersion(db, row, {}, { value: formatReference({ ...referenceOf(row)!, extents: extentsOf(db) }) });
  };
}

const sql =
  (text: string): Edit =>
  (db) =>
    db.exec(text);

const changedFields: Readonly<Record<string, Partial<RecordFields>>> = {
  modRevision: { modRevision: rev(3) },
  sub: { sub: 1 },
  createRevision: { createRevision: rev(2) },
  version: { version: 2 },
  valueBytes: { valueBytes: 2 },
};

const cases: readonly (readonly [name: string, edit: Edit, finds: RegExp])[] = [
  ...Object.entries(changedFields).map(
    ([field, changes]) =>
      [
        `another ${field} in cur`,
        (db: SqliteDatabase) => rewriteRow(db, "cur", "one", changes),
        /^cur "one": differs from log row/,
      ] as const,
  ),
  [
    "another lease in log",
    (db) => rewriteRow(db, "log", "leased", { lease: 8n as LeaseId }),
    /^cur "leased": differs from log row/,
  ],
  [
    "another lease in leased",
    (db) => {
      const lease = leaseBytes(8n as LeaseId);
      db.prepare("UPDATE leased SET lease = ?, row_check = ?").run(
        lease,
        leasedChecksum(lease, bytesOf("leased")),
      );
    },
    /^leased "leased": the lease differs/,
  ],
  [
    "a superseded version of another key",
    (db) => rewriteVersion(db, versionOf(db, "hot", 3), {}, { key: bytesOf("cold") }),
    /^milestone "hot": differs from log row/,
  ],
  [
    "a chain number that is not consecutive",
    (db) => rewriteVersion(db, versionOf(db, "hot", 3), { chain: 5 }),
    /^milestone "hot": differs from log row/,
  ],
  [
    "a link that skips a version",
    (db) => rewriteVersion(db, versionOf(db, "hot", 3), { older: [versionOf(db, "hot", 1).seq] }),
    /^milestone "hot": differs from the link/,
  ],
  [
    "a lineage in cur that differs from that of its milestone",
    (db) => rewriteRow(db, "cur", "at milestone", { older: [versionOf(db, "at milestone", 6).seq] }),
    /^cur "at milestone": differs from the link/,
  ],
  [
    "a link that skips a milestone, in log and in the lineage",
    (db) => {
      const skipping = versionOf(db, "hot", 17);
      const older = [versionOf(db, "hot", 8).seq];
      rewriteVersion(db, skipping, { older });
      rewriteRow(db, "cur", "hot", { older: [skipping.seq, ...older] });
    },
    /^cur "hot": differs from log row/,
  ],
  [
    "a version that no lineage lists, beside one that is listed twice",
    (db) => {
      const key = bytesOf("one");
      const { record } = db.prepare<KeyColumns>("SELECT * FROM cur WHERE key = ?").get(key)!;
      const copy = encodeKeyedRecord(bytesOf("two"), decodeKeyedRecord(key, record)!);
      db.prepare("UPDATE cur SET key = ?, record = ? WHERE key = ?").run(
        bytesOf("two"),
        copy,
        bytesOf("large 1"),
      );
    },
    /^cur "two": differs from log row/,
  ],
  [
    "a key that points to a superseded version",
    (db) => rewriteRow(db, "cur", "changed", fieldsOf(versionOf(db, "changed", 0))),
    /its key points to a superseded version, key "changed"/,
  ],
  [
    "a key whose latest version is missing",
    (db) => db.exec(`DELETE FROM log WHERE seq = ${latestLogRow(db, "one").seq}`),
    /^cur "one": points to log row \d+, which is missing/,
  ],
  [
    "a key that is both live and deleted",
    (db) => {
      const key = bytesOf("deleted");
      const row = latestLogRow(db, "one");
      rewriteVersion(db, row, {}, { key });
      const update = db.prepare("UPDATE cur SET key = ?, record = ? WHERE key = ?");
      update.run(key, encodeKeyedRecord(key, row), row.storedKey());
    },
    /^tombstone "deleted": the key is also live/,
  ],
  [
    "tombstones in cur",
    sql("INSERT INTO cur SELECT * FROM tombstone; DELETE FROM tombstone"),
    /^cur "deleted": in the wrong table/,
  ],
  [
    "a lost predecessor that the compaction must keep",
    (db) => db.exec(`DELETE FROM log WHERE seq = ${versionOf(db, "changed", 0).seq}`),
    /its previous version, row \d+, is missing/,
  ],
  [
    "a lost version before the compact revision",
    (db) => db.exec(`DELETE FROM log WHERE seq = ${versionOf(db, "obsolete", 0).seq}`),
    /^log: 1 rows are absent, but compaction has removed 0/,
  ],
  [
    "a version that was not removed",
    withState(() => ({ compact_seq: 2 })),
    /^log row 1: a superseded version/,
  ],
  ["a tombstone that was not removed", withState(() => ({ compact_seq: 5 })), /^log row 5: a tombstone that/],
  [
    "an earlier revision",
    withState(({ revision }) => ({ revision: revision - 1 })),
    /revision \d+ is beyond/,
  ],
  ["an earlier next row", withState(({ next_seq }) => ({ next_seq: next_seq - 1 })), /beyond the next row/],
  ["a future compaction", withState(() => ({ compact_revision: 999 })), /^state: the compact revision is/],
  ["an excessive compaction", withState(() => ({ compacted_revision: 9 })), /^state: the compacted revision/],
  ["a compaction beyond the log", withState(() => ({ compact_seq: 999 })), /^state: compaction is beyond/],
  ["a later creation", inBoth("one", { createRevision: rev(99) }), /created after it was written/],
  ["a first version with a link", inBoth("one", { older: [1] }), /invalid link to the previous version/],
  [
    "a tombstone with a creation",
    (db) => rewriteRow(db, "log", "deleted", { createRevision: rev(2) }),
    /a tombstone with fields of a live version/,
  ],
  [
    "a lineage in cur that is shorter than that of its milestone",
    (db) => rewriteRow(db, "cur", "at milestone", { older: [versionOf(db, "at milestone", 7).seq] }),
    /^log: the rows do not match those of the other tables/,
  ],
  [
    "a record in another row",
    sql("UPDATE log SET record = (SELECT record FROM log WHERE seq = 1) WHERE seq = 2"),
    /^log row 2: the metadata fails its checksum, key "obsolete"/,
  ],
  [
    "a free extent that the total omits",
    (db) => {
      const [end, start] = [Uint8Array.of(0, 0, 0, 0, 0, 2), Uint8Array.of(0, 0, 0, 0, 0, 1)];
      const checksum = metaRowChecksum(blocksBucket, end, start);
      db.prepare("INSERT INTO meta VALUES (?, ?, ?, ?)").run(blocksBucket, end, start, checksum);
    },
    /1 free blocks, 0 expected/,
  ],
  [
    "a value file that ends within its last block",
    (_, dir) => truncateSync(valueFileOf(join(dir, fileName)), 12 * blockBytes - 1),
    /the file has 6143 bytes, 6144 expected/,
  ],
  ["a lost seal", sql("DELETE FROM meta WHERE bucket = 'sqlite'"), /^meta: the seal is missing/],
  ["a lost stem and tail", sql("DELETE FROM stem; DELETE FROM tail"), /a part of the key is missing/],
  [
    "a stem without a key or a tail",
    (db) =>
      db.prepare("INSERT INTO stem VALUES (?, 1, ?)").run(bytesOf("a"), keyPartChecksum(bytesOf("a"), 1)),
    /^stem: the rows do not match those of tail/,
  ],
  ["a corrupt tail", sql("UPDATE tail SET row_check = 0"), /^tail row \d+: fails its checksum/],
  [
    "a second state",
    sql("PRAGMA ignore_check_constraints = ON; INSERT INTO state VALUES (1, 1, 1, 1, 1, 1, 1, 1, 1)"),
    /state has the unexpected row 1/,
  ],
  [
    "two values in the same blocks",
    withExtents("large 2", (db) => [...referenceOf(latestLogRow(db, "large 1"))!.extents]),
    /block \d+ is allocated twice/,
  ],
  [
    "a value after the last block",
    withExtents("large 2", () => [{ start: 90, end: 96 }]),
    /block 95 is allocated/,
  ],
];

describe("checkOnce", () => {
  const intact = join(root, "intact");
  before(async () => {
    const dir = mkdtempSync(intact);
    await createStore(dir);
    cpSync(dir, intact, { recursive: true });
    assert.deepEqual((await checkOnce(intact)).problems, []);
  });

  const assertFinds = async (edit: Edit, finds: RegExp) => {
    const dir = mkdtempSync(join(root, "copy-"));
    cpSync(intact, dir, { recursive: true });
    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    db.exec("PRAGMA synchronous = OFF");
    edit(db, dir);
    db.close();

    const { problems } = await checkOnce(dir);
    assert.ok(
      problems.some((problem) => finds.test(problem)),
      `${finds} in:\n${problems.join("\n")}`,
    );
  };

  for (const [name, edit, finds] of cases) it(`finds ${name}`, () => assertFinds(edit, finds));
});
