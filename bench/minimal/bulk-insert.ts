/**
 * The least CPU time that storing a new random key takes with the backend's layout: one row in an append-only table and one
 * in a table ordered by key. There is no server, Raft log, checksum or second thread. Run it with `bun`.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sqliteDriver } from "../../src/runtime/sqlite-driver.ts";

const keys = 400_000;
const keysPerTransaction = 10_000;

const dir = mkdtempSync(join(tmpdir(), "etclite-bench-"));
const db = (await sqliteDriver()).open(join(dir, "store.db"), { readOnly: false });
db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA cache_size = -4096;
  CREATE TABLE log (seq INTEGER PRIMARY KEY, key BLOB, value BLOB);
  CREATE TABLE cur (key BLOB PRIMARY KEY, seq INTEGER) WITHOUT ROWID`);
const [find, addLog, addKey] = [
  db.prepare("SELECT seq FROM cur WHERE key = ?"),
  db.prepare("INSERT INTO log VALUES (?, ?, ?)"),
  db.prepare("INSERT INTO cur VALUES (?, ?)"),
];
const value = randomBytes(256);
const names = Array.from({ length: keys }, () => `/bulk/${randomBytes(8).toString("hex")}`);
const batches = Array.from({ length: keys / keysPerTransaction }, () =>
  names
    .splice(0, keysPerTransaction)
    .sort()
    .map((name) => Buffer.from(name)),
);

const before = process.cpuUsage();
let seq = 0;
for (const batch of batches) {
  db.exec("BEGIN");
  for (const key of batch) {
    // A put must know whether its key exists. etcd looks that up in memory.
    find.get(key);
    addLog.run(++seq, key, value);
    addKey.run(key, seq);
  }
  db.exec("COMMIT");
}
const { user, system } = process.cpuUsage(before);
console.log(`${((user + system) / keys).toFixed(1)} µs of CPU time per key`);
db.close();
rmSync(dir, { recursive: true });
