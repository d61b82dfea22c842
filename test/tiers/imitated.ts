/**
 * The tests that the integration tier repeats under each double of framework/systems. They cover what depends
 * on the system: the -wal file as evidence of a crash, read-only connections, and the files that a repair
 * writes and renames. They start no server process, because a binary would ignore the double.
 */
export const imitatedFiles: readonly string[] = [
  "src/cmd/etcdutl/stopped-dir.slow.test.ts",
  "src/datadir/inventory.slow.test.ts",
  "src/storage/backend/sqlite/check/corruption-journal.test.ts",
  "src/storage/backend/sqlite/check/leftover-wal.slow.test.ts",
  "src/storage/backend/sqlite/check/salvage-seal.slow.test.ts",
];
