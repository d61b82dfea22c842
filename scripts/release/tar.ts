/** In-memory tar files for container images. All entries are owned by root and have the same timestamp. */
import { posix } from "node:path";
import { entries as entriesIn, Header } from "tar";

/** A file, a link, or a directory (which has neither `data` nor `link`). */
export interface Entry {
  /** Has no leading or trailing slash. */
  readonly path: string;
  readonly mode: number;
  readonly data?: Uint8Array;
  readonly link?: string;
  readonly isHardLink?: boolean;
}

export const file = (path: string, data: Uint8Array | string, mode = 0o644): Entry => ({
  path,
  mode,
  data: typeof data === "string" ? Buffer.from(data) : data,
});
export const dir = (path: string, mode = 0o755): Entry => ({ path, mode });
export const link = (path: string, target: string): Entry => ({ path, mode: 0o777, link: target });
/**
 * Another name of `target`. Extraction applies the mode of every name to the one file, so they must agree.
 */
export const hardLink = (path: string, target: Entry): Entry => ({
  path,
  mode: target.mode,
  link: target.path,
  isHardLink: true,
});

const blockBytes = 512;

/** Writes `entries` and their parent directories, sorted by path. A hard link must sort after its target. */
export function writeTar(entries: readonly Entry[], date: Date): Buffer {
  const all = new Map(entries.map((entry) => [entry.path, entry]));
  for (const { path } of entries)
    for (let parent = posix.dirname(path); parent !== "."; parent = posix.dirname(parent))
      if (!all.has(parent)) all.set(parent, dir(parent));
  const sorted = [...all.values()].sort((a, b) => (a.path < b.path ? -1 : 1));
  const blocks = sorted.flatMap((entry) => [header(entry, date), ...content(entry)]);
  return Buffer.concat([...blocks, Buffer.alloc(2 * blockBytes)]);
}

function header({ path, mode, data, link: target, isHardLink }: Entry, date: Date): Buffer {
  const linkType = isHardLink ? "Link" : "SymbolicLink";
  const isDir = data === undefined && target === undefined;
  const block = new Header({
    path: `${path}${isDir ? "/" : ""}`,
    type: isDir ? "Directory" : target === undefined ? "File" : linkType,
    mode,
    uid: 0,
    gid: 0,
    uname: "root",
    gname: "root",
    size: data?.length ?? 0,
    mtime: date,
    ...(target === undefined ? {} : { linkpath: target }),
  });
  const buffer = Buffer.alloc(blockBytes);
  if (block.encode(buffer, 0)) throw new Error(`${path}: name too long for a plain tar header`);
  return buffer;
}

function content({ data }: Entry): Uint8Array[] {
  if (data === undefined) return [];
  return [data, Buffer.alloc((blockBytes - (data.length % blockBytes)) % blockBytes)];
}

/** Reads a tar file, gzipped or not. Entries are keyed by path without a leading `./`. */
export async function readTar(bytes: Uint8Array): Promise<Map<string, Entry>> {
  const found = new Map<string, Entry>();
  for await (const read of entriesIn(bytes, { strict: true })) {
    const path = posix.normalize(read.path).replace(/\/$/, "");
    const mode = read.mode ?? 0o644;
    if (read.type === "Directory") found.set(path, dir(path, mode));
    else if (read.type === "SymbolicLink") found.set(path, link(path, read.linkpath ?? ""));
    else found.set(path, file(path, Buffer.from(await read.arrayBuffer()), mode));
  }
  return found;
}
