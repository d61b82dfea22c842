import assert from "node:assert/strict";
import { it } from "node:test";
import { encodeUtf8 } from "../../../../lib/utf8.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../errors.ts";
import { tombstoneFields } from "./key-metadata.ts";
import { linkTo } from "./lineage.ts";
import { LogTable } from "./log-table.ts";
import { encodeRecord } from "./record.ts";

it("rejects an intact row to which a corrupt interior page has misdirected a search", () => {
  const record = encodeRecord(encodeUtf8("key"), tombstoneFields(2, 0, linkTo(0, 7, 0)));
  const db = { prepare: () => ({ get: () => ({ seq: 7, record }) }) } as unknown as SqliteDatabase;
  const log = new LogTable(db, "store.db");

  assert.equal(log.floor(7)?.seq, 7);
  assert.throws(() => log.floor(6), BackendCorruptError);
});
