/**
 * The syncs on the paths that this suite covers, and a build in which an environment variable removes any one
 * of them. The build is compiled from a patched copy of the sources, so the product has no such switch.
 */
import assert from "node:assert/strict";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { copyRepository } from "../../framework/copy-repository.ts";
import { mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";

export interface SyncSite {
  readonly name: string;
  /** Relative to `src`. */
  readonly file: string;
  /**
   * A line or a part of one, in which `«` and `»` enclose the expression that syncs. It must occur once, or
   * be the first after `below`.
   */
  readonly code: string;
  readonly below?: string;
  /** The expression that replaces it. Default: `undefined`. */
  readonly instead?: string;
  /** A trial that loses data without it. If there is none, DESIGN.md explains why. */
  readonly neededIn?: string;
}

const disk = "runtime/disk/disk.ts";
const createSegment = "storage/wal/create-segment.ts";
const connection = "storage/backend/sqlite/format/connection.ts";
const writer = "storage/backend/sqlite/write/writer.ts";
const valueWriter = "storage/backend/sqlite/write/value-writer.ts";
const backendPair = "datadir/file-backend-pair.ts";
const createBackend = "datadir/create-backend.ts";

export const syncSites: readonly SyncSite[] = [
  // The WAL
  { name: "wal-fdatasync", file: disk, code: "await «this.sync()»", neededIn: "f2fs/wal" },
  { name: "wal-buffered", file: disk, code: "| «constants.O_DSYNC»", instead: "0", neededIn: "xfs/wal" },
  {
    name: "wal-direct",
    file: "runtime/disk/sector-writer.ts",
    code: "| «constants.O_DSYNC»",
    instead: "0",
    neededIn: "ext4/wal-fua",
  },
  {
    name: "segment-file",
    file: createSegment,
    code: '«withIoContext("sync", temporary, file.sync())»',
    neededIn: "ext4/store",
  },
  {
    name: "segment-name",
    file: createSegment,
    code: '«withIoContext("sync the directory of", path, disk.syncDir(dir))»',
    neededIn: "f2fs/store",
  },
  { name: "segment-removal", file: "storage/wal/segment-writer.ts", code: "«disk.syncDir(dir)»" },

  // Not a sync: without it, the WAL uses fdatasync. That shows whether a loss is the fault of O_DSYNC.
  { name: "o-dsync", file: disk, code: "«await mayWriteThrough(this.#path)»", instead: "false" },

  // Not a sync either. Every removal includes it, because it can hide a missing sync (see DESIGN.md).
  {
    name: "write-back",
    file: "runtime/disk/write-back.ts",
    code: "const isSupported = «this.#syncFileRange(fd, 0, 0, 0) === 0»",
    instead: "false",
  },

  // The database
  {
    name: "checkpoint",
    file: connection,
    code: '«sync» ? "NORMAL" : "OFF"',
    instead: "false",
    neededIn: "ext4/store",
  },
  {
    name: "copied-pages",
    file: writer,
    code: "«this.#pages.sync(copied)»",
  },
  // This includes opening and closing the file: ext4 writes a truncated file's new data when it is closed.
  { name: "database-wal", file: writer, code: "«syncWal(this.file)»", neededIn: "ext4/store" },
  {
    name: "database-name",
    file: connection,
    below: "if (isCheckpointed) verifyLength",
    code: "«syncDirBlocking(dirname(file))»",
  },
  {
    name: "journal-removal",
    file: connection,
    code: "if (sync) «syncDirBlocking(dirname(file))»",
    neededIn: "f2fs/store",
  },
  {
    name: "before-trim",
    file: "replication/raft/log-trimmer.ts",
    code: "«backend.sync()»",
    neededIn: "ext4/store",
  },
  { name: "values", file: valueWriter, code: "«syncDataBlocking(this.#open())»", neededIn: "ext4/store" },
  { name: "values-name", file: valueWriter, code: "«syncDirBlocking(dirname(this.#path))»" },
  {
    name: "before-reuse",
    file: writer,
    below: "const beforeReuse",
    code: "«this.sync()»",
  },
  { name: "after-compaction", file: "state/persistence/compaction-runner.ts", code: "«backend.sync()»" },

  // A snapshot from the leader
  {
    name: "snapshot-database",
    file: "storage/backend/sqlite/write/bulk-load.ts",
    code: "«this.#pages.sync(new DirtyPages().add(this.#syncedBytes, fileBytes))»",
    neededIn: "ext4/snapshot",
  },
  {
    name: "snapshot-values",
    file: "storage/backend/sqlite/write/bulk-load.ts",
    code: "«this.#values.sync()»",
    neededIn: "ext4/snapshot",
  },
  {
    name: "snapshot-started",
    file: backendPair,
    below: "async createNext",
    code: "«nodeDisk.syncDir(this.#dir)»",
  },
  {
    name: "snapshot-complete",
    file: backendPair,
    below: "async completeNext",
    code: "«nodeDisk.syncDir(this.#dir)»",
  },
  {
    name: "old-database-marked",
    file: backendPair,
    code: "«nodeDisk.syncDir(dir)»;\n  await rm(join(dir, name)",
  },
  {
    name: "old-database-removed",
    file: backendPair,
    code: "«nodeDisk.syncDir(dir)»;\n  await rm(incompleteMarker",
  },

  // A restore
  { name: "restored-files", file: createBackend, code: "«file.sync()»", neededIn: "ext4/restore" },
  { name: "restored-names", file: createBackend, code: "«nodeDisk.syncDir(dir)»" },
  {
    name: "restore-published",
    file: "datadir/staging.ts",
    code: "«nodeDisk.syncDir(dataDir)»",
    below: "async #publishMember",
    neededIn: "ext4/restore",
  },

  // A backup
  {
    name: "backup-file",
    file: "runtime/disk/new-file.ts",
    code: "«syncData(this.handle.fd)»",
    neededIn: "ext4/backup",
  },
  {
    name: "backup-name",
    file: "backup/directory-target.ts",
    code: "«nodeDisk.syncDir(dirname(path))»",
    neededIn: "ext4/backup",
  },

  // Shared by these paths
  { name: "new-directory", file: disk, code: "«syncDir(above)»" },
  { name: "small-file", file: "lib/disk.ts", code: "«file.sync()»" },
  { name: "small-file-name", file: "lib/disk.ts", code: "await «disk.syncDir(dir)»" },
];

/** The environment variable that removes a site, such as `WITHOUT_SEGMENT_FILE`. */
export const variableOf = (name: string): string => `WITHOUT_${name.toUpperCase().replaceAll("-", "_")}`;

/** Returns the assignments that remove a sync and the write-back from the binary of `compileWithSwitches`. */
export function environmentWithout(name: string): string {
  const names = syncSites.map((site) => site.name);
  if (!names.includes(name))
    throw new Error(`there is no sync "${name}"; expected one of ${names.join(", ")}`);
  return `${variableOf(name)}=1 ${variableOf("write-back")}=1`;
}

/**
 * Returns the text of a site's file with a switch around the sync.
 * @throws AssertionError if the site's code is missing or ambiguous.
 */
export function withSwitch(
  text: string,
  { name, file, code, below, instead = "undefined" }: SyncSite,
): string {
  const [before = "", sync = "", after = ""] = code.split(/[«»]/);
  const original = before + sync + after;
  const anchor = below ?? original;
  assert.equal(text.split(anchor).length, 2, `${file} must contain \`${anchor}\` once`);

  const start = text.indexOf(original, text.indexOf(anchor));
  assert.ok(start >= 0, `${file} must contain \`${original}\` after \`${anchor}\``);
  const switched = `(process.env.${variableOf(name)} ? ${instead} : ${sync})`;
  return text.slice(0, start) + before + switched + after + text.slice(start + original.length);
}

/** Returns the path of a JIT build, in `dir`, with a switch at every site. */
export async function compileWithSwitches(dir: string): Promise<string> {
  await copyRepository(dir);
  cpSync(join(repository, "src/codec/gen"), join(dir, "src/codec/gen"), { recursive: true });
  symlinkSync(join(repository, "node_modules"), join(dir, "node_modules"));
  for (const site of syncSites) {
    const path = join(dir, "src", site.file);
    writeFileSync(path, withSwitch(readFileSync(path, "utf8"), site));
  }

  await mustExec(process.execPath, ["compile.ts", "--no-aot"], { cwd: dir, timeoutMs: 600_000 });
  return join(dir, "dist/etclite");
}
