/**
 * Tells which entries of a directory any process has read, with inotify(7). `fs.watch` reports only changes.
 */
import { close, constants } from "node:fs";
import { openLibcSync } from "../libc.ts";

/** The bits of an event's mask, from <linux/inotify.h>. */
const inAccess = 0x1;
const inOpen = 0x20;
const inIsDir = 0x4000_0000;
/** IN_CLOEXEC, which is O_CLOEXEC on x86 and ARM. */
const closeOnExec = 0o200_0000;

/** The offsets in `struct inotify_event`. */
const maskAt = 4;
const nameBytesAt = 12;
const nameAt = 16;

export interface ReadWatch {
  /** Returns the files that were opened or read since the last call, and the directories that were listed. */
  poll(): Set<string>;
  stop(): void;
}

/** Returns undefined outside Linux, on Node, and if the user has no inotify instance left. */
export function watchReads(dir: string): ReadWatch | undefined {
  if (process.platform !== "linux") return undefined;

  const libc = openLibcSync({
    inotify_init1: { parameters: ["i32"], result: "i32" },
    inotify_add_watch: { parameters: ["i32", "buffer", "u32"], result: "i32" },
    read: { parameters: ["i32", "buffer", "u64"], result: "i64" },
  });
  const descriptor = libc?.inotify_init1(constants.O_NONBLOCK | closeOnExec) ?? -1;
  if (libc === undefined || descriptor < 0) return undefined;

  // The kernel makes that call wait for several milliseconds, so it runs in a thread.
  const stop = () => close(descriptor, () => {});

  // A program that maps a file causes no IN_ACCESS.
  if (libc.inotify_add_watch(descriptor, Buffer.from(`${dir}\0`), inAccess | inOpen) < 0) {
    stop();
    return undefined;
  }

  const buffer = Buffer.alloc(4096);
  const poll = () => {
    const names = new Set<string>();
    for (;;) {
      const bytes = libc.read(descriptor, buffer, buffer.length);
      if (bytes <= 0) return names;
      for (const name of namesRead(buffer.subarray(0, bytes))) names.add(name);
    }
  };
  return { poll, stop };
}

function* namesRead(events: Buffer): Generator<string, void, undefined> {
  for (let at = 0; at < events.length;) {
    const mask = events.readUInt32LE(at + maskAt);
    const end = at + nameAt + events.readUInt32LE(at + nameBytesAt);
    const [name] = events.toString("utf8", at + nameAt, end).split("\0");
    at = end;

    // A directory is also opened to sync it.
    const isOnlyOpenedDir = (mask & inIsDir) !== 0 && (mask & inAccess) === 0;
    if (name && !isOnlyOpenedDir) yield name;
  }
}
