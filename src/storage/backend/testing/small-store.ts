/** A small closed store, and changes to its rows that are like those of a faulty disk. */
import { join } from "node:path";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import { fileName } from "../sqlite/format/schema.ts";
import { openSqliteBackend } from "../sqlite/sqlite-backend.ts";
import { HistoryBuilder } from "./history-builder.ts";

/** A boot that is never the current one. */
export const earlierBoot = "an earlier boot";

/**
 * Creates a store in `earlierBoot`. The keys "k10" to "k49" have lease 1, and the rows 1 to 40 of `log`. Row
 * 41 is a second version of "k20", and "k60" has no lease. The bucket "lease" has the rows "a" and "b".
 */
export async function createSmallStore(dir: string): Promise<void> {
  const history = new HistoryBuilder();
  for (let number = 10; number < 50; number++) history.put(`k${number}`, "old", 1n);
  history.put("k20", "new", 1n).put("k60", "old");
  for (const key of ["a", "b"]) history.meta("lease", key, "value");

  const store = await openSqliteBackend({ dir, sync: false, boot: earlierBoot });
  await store.write(history.memtable());
  await store.close();
}

const blob = (text: string) => `CAST('${text}' AS BLOB)`;

/** Statements that make one row fail its checksum. No other fault affects an adjacent row. */
export const corruptRows = {
  log: "UPDATE log SET record = x'00' WHERE seq = 35",
  cur: `UPDATE cur SET record = x'00' WHERE key = ${blob("k40")}`,
  leased: `UPDATE leased SET row_check = 1 WHERE key = ${blob("k40")}`,
  meta: `UPDATE meta SET value = x'00' WHERE key = ${blob("a")}`,
} as const;

/** Statements that remove an intact row, as a page does that has missed a write. */
export const lostRows = {
  cur: `DELETE FROM cur WHERE key = ${blob("k60")}`,
  leased: `DELETE FROM leased WHERE key = ${blob("k20")}`,
  meta: `DELETE FROM meta WHERE key = ${blob("b")}`,
} as const;

/** Runs SQL on the closed store in `dir`. */
export async function editStore(dir: string, ...statements: readonly string[]): Promise<void> {
  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
  try {
    for (const statement of statements) db.exec(statement);
  } finally {
    db.close();
  }
}
