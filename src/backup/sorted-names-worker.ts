/**
 * The worker of sorted-names.ts. Each pass over the directory selects the next `passNames` names; each page
 * is sent in response to a message with the query.
 */
import { closeSync, opendirSync, openSync } from "node:fs";
import { openLibc } from "../runtime/libc.ts";
import { connectToParent } from "../runtime/start-worker.ts";
import { type NameMessage, type NameQuery, pageNames } from "./sorted-names.ts";

/** Bun's `opendir` holds every name in memory, so on Linux the system call is used directly. */
const loadingLibc =
  "bun" in process.versions && process.platform === "linux"
    ? openLibc({ getdents64: { parameters: ["i32", "buffer", "u64"], result: "i64" } })
    : undefined;
type Libc = Awaited<typeof loadingLibc>;

/**
 * `struct linux_dirent64`: inode and offset (8 bytes each), record length (2), type (1), null-terminated
 * name.
 */
const recordLengthOffset = 16;
const nameOffset = 19;

function forEachName(dir: string, libc: Libc, visit: (name: string) => void): void {
  if (libc === undefined) {
    const handle = opendirSync(dir, { bufferSize: 1024 });
    for (let entry = handle.readSync(); entry !== null; entry = handle.readSync()) visit(entry.name);
    handle.closeSync();
    return;
  }
  const buffer = Buffer.alloc(256 * 1024);
  const fd = openSync(dir, "r");
  try {
    for (;;) {
      const bytes = libc.getdents64(fd, buffer, buffer.length);
      if (bytes < 0) throw new Error(`getdents64 failed for ${dir}`);
      if (bytes === 0) return;
      for (let at = 0; at < bytes; at += buffer.readUInt16LE(at + recordLengthOffset)) {
        const name = buffer.toString("utf8", at + nameOffset, buffer.indexOf(0, at + nameOffset));
        if (name !== "." && name !== "..") visit(name);
      }
    }
  } finally {
    closeSync(fd);
  }
}

function* pages(query: NameQuery, libc: Libc): Generator<readonly string[], void, undefined> {
  const { dir, prefix, passNames } = query;
  for (let after = query.after; ;) {
    const names: string[] = [];
    let limit: string | undefined;
    forEachName(dir, libc, (name) => {
      if (name <= after || !name.startsWith(prefix)) return;
      if (limit !== undefined && name > limit) return;

      names.push(name);
      if (names.length < 2 * passNames) return;

      // Only the lowest names are kept, which bounds the memory. Another pass reads the rest.
      names.sort();
      names.length = passNames;
      limit = names.at(-1);
    });
    names.sort();
    for (let at = 0; at < names.length; at += pageNames) yield names.slice(at, at + pageNames);
    if (limit === undefined) return;
    after = names.at(-1)!;
  }
}

let remaining: ReturnType<typeof pages> | undefined;

const send = connectToParent<NameQuery, NameMessage>(async (query) => {
  try {
    remaining ??= pages(query, await loadingLibc);
    send(remaining.next().value ?? []);
  } catch (error) {
    send({ message: (error as Error).message, code: (error as { code?: unknown }).code });
  }
});
