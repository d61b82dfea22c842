#!/usr/bin/env bash
# A read-only SQLite connection normally leaves the -wal file alone, because it cannot take the exclusive lock that its
# close needs. With the VFS unix-none, that lock always succeeds. If the -wal file has no committed frame, as after a crash
# in the first transaction since a checkpoint, the read-only connection then deletes it. This affects tools that inspect a
# database without locks, and must not change it.
#
# Requires Linux and npm. Observed on 2027-01-02 with Bun 1.4.5 (SQLite 3.54.1):
#   unix: kept
#   unix-none: deleted
set -euo pipefail
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
npm install --silent --no-fund --no-audit --prefix . bun@1.4.5 >/dev/null

cat >read.mjs <<'EOF'
import { constants, Database } from "bun:sqlite";
import { copyFileSync, existsSync, statSync } from "node:fs";

const writer = new Database("live.db");
console.error(`SQLite ${writer.query("SELECT sqlite_version() AS version").get().version}`);
writer.exec("CREATE TABLE items (value); PRAGMA journal_mode = WAL; PRAGMA cache_size = 10");
writer.exec("BEGIN; INSERT INTO items VALUES (zeroblob(500000))");
if (statSync("live.db-wal").size === 0) throw new Error("the transaction has written no frame");

for (const vfs of ["unix", "unix-none"]) {
  for (const suffix of ["", "-wal"]) copyFileSync(`live.db${suffix}`, `${vfs}.db${suffix}`);

  const reader = new Database(`file:${vfs}.db?vfs=${vfs}`, constants.SQLITE_OPEN_READONLY | constants.SQLITE_OPEN_URI);
  // Without shared memory, WAL mode requires this.
  if (vfs === "unix-none") reader.exec("PRAGMA locking_mode = EXCLUSIVE");
  reader.exec("SELECT count(*) FROM items");
  reader.close();
  console.log(`${vfs}: ${existsSync(`${vfs}.db-wal`) ? "kept" : "deleted"}`);
}
EOF

seen=$(node_modules/.bin/bun read.mjs)
echo "$seen"
[ "$seen" = $'unix: kept\nunix-none: deleted' ]
