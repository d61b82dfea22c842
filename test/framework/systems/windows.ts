/**
 * Imitates the files and signals of Windows, as libuv presents them; see imitate.ts.
 * - A file that was opened for appending cannot be truncated, and one that is read-only cannot be synced.
 * - A directory can be opened for writing.
 * - A file that SQLite has open cannot be renamed or removed. No open file can be replaced, and no directory
 *   that contains one can be renamed. Only the files of this process count.
 * - `process.kill` cannot send SIGHUP or SIGBREAK. Linux has no SIGBREAK, so SIGQUIT stands for it.
 */
import type { PathLike } from "node:fs";
import { becomePlatform } from "./imitate.ts";

const fs = process.getBuiltinModule("node:fs");
const { resolve } = process.getBuiltinModule("node:path");
const { O_APPEND, O_NOFOLLOW, O_RDWR, O_WRONLY } = fs.constants;

/** Returns the code with which Windows rejects a call that has these arguments, if any. */
type Rule = (...args: never[]) => string | undefined;

function flagsOf(fd: number | string): number {
  const flags = /^flags:\s+(\d+)/m.exec(fs.readFileSync(`/proc/self/fdinfo/${fd}`, "utf8"))![1]!;
  return Number.parseInt(flags, 8);
}

function openFiles(): { readonly path: string; readonly isSqlite: boolean }[] {
  return fs.readdirSync("/proc/self/fd").flatMap((fd) => {
    try {
      const path = fs.readlinkSync(`/proc/self/fd/${fd}`);
      // Of the code that opens these files, only SQLite passes that flag.
      const isSqlite = /\.db(-wal|-shm)?$/.test(path) && (flagsOf(fd) & O_NOFOLLOW) !== 0;
      return [{ path, isSqlite }];
    } catch {
      // The descriptor has been closed since it was listed.
      return [];
    }
  });
}

const isBelow = (path: string, dir: string): boolean => path.startsWith(`${resolve(dir)}/`);

const truncating: Rule = (fd: number) => (flagsOf(fd) & O_APPEND ? "EPERM" : undefined);
const syncing: Rule = (fd: number) => {
  const maySync = (flagsOf(fd) & (O_WRONLY | O_RDWR)) !== 0 || fs.fstatSync(fd).isDirectory();
  return maySync ? undefined : "EPERM";
};

function removing(target: string): string | undefined {
  const isAffected = (path: string) => path === resolve(String(target)) || isBelow(path, String(target));
  return openFiles().some(({ path, isSqlite }) => isSqlite && isAffected(path)) ? "EBUSY" : undefined;
}

const renaming: Rule = (from: string, to: string) => {
  const isBlocked = openFiles().some(({ path }) => path === resolve(to) || isBelow(path, from));
  return isBlocked ? "EPERM" : removing(from);
};

const failure = (code: string, syscall: string): Error =>
  Object.assign(new Error(`${code}: Windows does not permit this, ${syscall}`), { code, syscall });

type Call = (this: { fd: number }, ...args: unknown[]) => unknown;
type Style = "blocking" | "callback" | "promise" | "handle";

/** Makes `owner[name]` fail as `rule` says. */
function restrict(owner: object, name: string, rule: Rule, style: Style): void {
  const calls = owner as Record<string, Call>;
  const original = calls[name]!;
  calls[name] = function (...args) {
    const code = rule(...((style === "handle" ? [this.fd] : args) as never[]));
    if (code === undefined) return original.apply(this, args);

    const error = failure(code, name.replace(/Sync$/, ""));
    if (style === "blocking") throw error;
    if (style === "callback") return process.nextTick(args.at(-1) as (error: Error) => void, error);
    return Promise.reject(error);
  };
}

const byPath = { rename: renaming, rm: removing, unlink: removing };
const byDescriptor = { ftruncate: truncating, fsync: syncing, fdatasync: syncing };
for (const [name, rule] of Object.entries({ ...byPath, ...byDescriptor })) {
  restrict(fs, `${name}Sync`, rule, "blocking");
  restrict(fs, name, rule, "callback");
  if (name in byPath) restrict(fs.promises, name, rule, "promise");
}

function onLinux<Flags>(path: PathLike, flags: Flags): Flags | "r" {
  const isWritableDir = flags === "r+" && fs.statSync(path, { throwIfNoEntry: false })?.isDirectory();
  return isWritableDir ? "r" : flags;
}

const { openSync } = fs;
fs.openSync = (path, flags, mode) => openSync(path, onLinux(path, flags), mode);

const { open } = fs.promises;
fs.promises.open = async (path, flags, mode) => {
  const handle = await open(path, onLinux(path, flags), mode);
  restrict(handle, "truncate", truncating, "handle");
  for (const name of ["sync", "datasync"]) restrict(handle, name, syncing, "handle");
  return handle;
};

const isConsoleEvent = (signal: unknown): boolean => signal === "SIGHUP" || signal === "SIGBREAK";
restrict(
  process,
  "kill",
  (_: number, signal: string) => (isConsoleEvent(signal) ? "ENOSYS" : undefined),
  "blocking",
);

process.on("SIGQUIT", () => {
  const isHandled = process.emit("SIGBREAK", "SIGBREAK");
  if (!isHandled) process.kill(process.pid, "SIGKILL");
});

becomePlatform("win32", import.meta.filename);
