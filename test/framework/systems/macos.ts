/**
 * Imitates Bun on macOS; see imitate.ts.
 * - Apple's SQLite keeps the -wal and -shm files after the last close, unless a connection disables that.
 * - Its read-only connections create neither file, and fail with SQLITE_CANTOPEN at their first read.
 * - Its syncs are only barriers, and only F_FULLFSYNC flushes the drive's cache. If SYNC_TRACE names a file,
 *   both are recorded there.
 * - The C library has another name, and /proc does not show the state of the process.
 */
import type { Database as BunDatabase } from "bun:sqlite";
import { becomePlatform, changeBuiltin } from "./imitate.ts";

const fs = process.getBuiltinModule("node:fs");
const { basename } = process.getBuiltinModule("node:path");
const sqlite = process.getBuiltinModule("bun:sqlite") as typeof import("bun:sqlite");
const ffi = process.getBuiltinModule("bun:ffi") as typeof import("bun:ffi");

const readOnlyFlag = 0x01;
const persistWal = 10;

function trace(event: "checkpoint" | "commit" | "flush", path: string): void {
  const file = process.env["SYNC_TRACE"];
  if (file !== undefined) fs.appendFileSync(file, `${event} ${basename(path)}\n`);
}

/** Converts a name that SQLite accepts, which may be a URI. */
const pathOf = (name: string): string =>
  name.startsWith("file:") ? decodeURIComponent(name.replace(/^file:(\/\/)?|\?.*/g, "")) : name;

class Database extends sqlite.Database {
  readonly #path: string;
  /** Whether this is a read-only connection that has not found its files yet. */
  #needsWalFiles: boolean;
  #syncsCommits = false;

  constructor(...[name, flags]: ConstructorParameters<typeof BunDatabase>) {
    super(name, flags);
    this.#path = pathOf(name);
    const isReadOnly = typeof flags === "number" ? (flags & readOnlyFlag) !== 0 : flags.readonly === true;
    this.#needsWalFiles = isReadOnly && !name.includes("immutable=1");
    this.fileControl(persistWal, 1);
  }

  override exec(sql: string): void {
    this.#requireWalFiles(sql);
    super.exec(sql);
  }

  override prepare(sql: string): ReturnType<BunDatabase["prepare"]> {
    this.#requireWalFiles(sql);
    const statement = super.prepare(sql);

    if (sql.includes("synchronous =")) this.#syncsCommits = /= (FULL|2)$/.test(sql);
    if (sql.includes("wal_checkpoint")) trace("checkpoint", this.#path);
    if (sql === "COMMIT") {
      const run = statement.run.bind(statement);
      statement.run = () => {
        if (this.#syncsCommits) trace("commit", this.#path);
        return run();
      };
    }
    return statement;
  }

  /** Linux's SQLite shows that it needs the files by creating them, so that is undone. */
  #requireWalFiles(sql: string): void {
    const readsNothing = /^PRAGMA (busy_timeout|locking_mode)[^;]*$/.test(sql);
    if (!this.#needsWalFiles || readsNothing) return;

    const missing = [`${this.#path}-wal`, `${this.#path}-shm`].filter((path) => !fs.existsSync(path));
    if (missing.length > 0) this.#readHeader();
    const created = missing.filter((path) => fs.existsSync(path));
    this.#needsWalFiles = created.length > 0;
    if (!this.#needsWalFiles) return;

    for (const path of created) fs.rmSync(path);
    throw Object.assign(new Error("unable to open database file"), { code: "SQLITE_CANTOPEN", errno: 14 });
  }

  #readHeader(): void {
    const probe = new sqlite.Database(this.#path, { readonly: true });
    try {
      probe.exec("PRAGMA schema_version");
    } catch {
      // The statement itself meets the same error.
    } finally {
      probe.close(true);
    }
  }
}

const noError = new Int32Array(1);
const fullSync = {
  fcntl(fd: number): number {
    trace("flush", fs.readlinkSync(`/proc/self/fd/${fd}`));
    return 0;
  },
  __error: () => (ffi as unknown as { ptr(array: Int32Array): number }).ptr(noError),
};

const dlopen: typeof ffi.dlopen = (name, functions) => {
  if (name !== "libSystem.B.dylib") return ffi.dlopen(name, functions);
  return "__error" in functions ? ({ symbols: fullSync } as never) : ffi.dlopen("libc.so.6", functions);
};

const { readFileSync } = fs;
fs.readFileSync = ((path: string, options: never) =>
  readFileSync(path === "/proc/self/status" ? "/missing" : path, options)) as typeof readFileSync;

becomePlatform("darwin", import.meta.filename);
changeBuiltin("bun:sqlite", { Database });
changeBuiltin("bun:ffi", { dlopen });
