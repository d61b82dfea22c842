/** Selects the test files that CI repeats on Deno and Node. It runs all files on the pinned Bun. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../../framework/paths.ts";

/**
 * The tests of the code that calls the runtime, as path prefixes. The other code receives its clock, disk and network as
 * parameters, or uses them through this code.
 */
export const runtimeDependent: readonly string[] = [
  // The adapters, and the built-in functions that differ.
  "src/lib/base64",
  "src/lib/binary-key",
  "src/lib/crc32c",
  "src/lib/io-aware-timer",
  "src/lib/iteration-",
  "src/lib/runtime/",

  // Sockets, TLS and HTTP.
  "src/api/http/",
  "src/api/peer/",
  "src/backup/s3/",
  "src/client/",
  "src/cmd/proxy/",
  "src/transport/admission/backpressure",
  "src/transport/grpc-server/",
  "src/transport/http",
  "src/transport/idle-connections",
  "src/transport/listen/",
  "src/transport/rpc-server",
  "src/transport/tls/",
  "test/integration/client/tls",
  "test/integration/processes/concurrent-load",
  "test/integration/processes/tls-callers",
  "test/integration/proxy/tls",
  "test/integration/responses/unread-streams",
  "test/integration/tracing/",

  // Cryptography and compression.
  "src/api/grpc/reflection/",
  "src/backup/encrypted-target",
  "src/backup/entries-file",
  "src/server/auth/jwt-tokens",
  "test/integration/auth/signed-tokens",
  "test/integration/secrets/cluster-secret",

  // Files, threads and SQLite.
  "src/api/grpc/maintenance/snapshot",
  "src/backup/directory-target",
  "src/server/datadir/open-data",
  "src/storage/backend/sqlite/corruption.test",
  "src/storage/backend/sqlite/crash",
  "src/storage/backend/sqlite/rebuild-rows",
  "src/storage/backend/sqlite/sqlite-backend",
  "src/storage/backend/sqlite/transient-reads",
  "src/storage/backend/sqlite/value-file",
  "src/storage/wal/real-disk",
  "test/integration/audit/audit-log",

  // Processes, signals and the library's entry points.
  "src/cmd/run-server",
  "src/cmd/until-stopped",
  "src/embed/npm/client.test",
  "src/embed/npm/etcd",
  "test/integration/commands/",
  "test/integration/local/",
  "test/integration/processes/absent-peers",
  "test/integration/processes/container",
  "test/integration/processes/ctl-bytes",
  "test/integration/processes/signals",
  "test/integration/processes/snapshot-save",
];

/** `file` is relative to the repository, with forward slashes. */
export const dependsOnRuntime = (file: string): boolean =>
  runtimeDependent.some((prefix) => file.startsWith(prefix));

const batchFilesMax = 12;
/**
 * A top-level hook would also apply to other files' tests, those would start during a top-level `await`, and their memory
 * would be part of a measurement. Node starts the first tests while it still loads files, which would see a changed environment.
 */
const needsOwnProcess =
  /^(before|beforeEach|afterEach)\(|^(\w.*)?\bawait\b|heapSnapshot|memoryUsage|process\.(env\S* = |chdir)/m;

/**
 * Groups neighbouring files to run in one process, because loading the modules takes longer than most files' tests.
 * Integration tests take long and wait for their servers, so they run side by side.
 */
export function batchesOf(files: readonly string[]): string[][] {
  const batches: string[][] = [];
  let open: string[] = [];
  for (const file of files) {
    if (
      file.startsWith("test/integration/") ||
      needsOwnProcess.test(readFileSync(join(repository, file), "utf8"))
    ) {
      batches.push([file]);
      continue;
    }
    if (open.length === 0) batches.push(open);
    if (open.push(file) === batchFilesMax) open = [];
  }
  return batches;
}
