/**
 * Finds audit records by revision. Revisions never decrease within a file, because a new segment starts a new
 * file, so each lookup is a binary search.
 */
import { type FileHandle, open } from "node:fs/promises";
import { gzipped, listLogFiles } from "../../../runtime/logs/rotated-files.ts";
import { parseRecord } from "./segments.ts";

/** Matches the end of a line that has a revision. A JSON record never contains a raw line feed. */
const lineEnd = /"revision":(\d+)\}\n/g;
const markerLine = /^.*"start_revision":\d+\}$/m;
/** Longer than any match of `lineEnd`. */
const overlapBytes = 64;
const readBytes = 32 * 1024;

/**
 * Returns the input of `currentLines`, in the order written: for each file its segment marker, its change
 * records for `revisions`, and `{"revision":N}` for its last revision. Compressed files cannot be searched
 * and are skipped. Rejects with the system's error.
 */
export async function auditLinesAt(path: string, revisions: readonly number[]): Promise<string[]> {
  const lines: string[] = [];
  for (const file of await searchableFiles(path)) lines.push(...(await linesIn(file, revisions)));
  return lines;
}

/** Returns the last revision of the log's last segment, or 0. Rejects with the system's error. */
export async function lastAuditRevision(path: string): Promise<number> {
  for (const file of (await searchableFiles(path)).reverse()) {
    const last = (await linesIn(file, [])).at(-1);
    if (last !== undefined) return parseRecord(last)?.revision ?? 0;
  }
  return 0;
}

async function searchableFiles(path: string): Promise<string[]> {
  return (await listLogFiles(path)).filter((file) => !file.endsWith(gzipped));
}

async function linesIn(file: string, revisions: readonly number[]): Promise<string[]> {
  const handle = await open(file, "r");
  try {
    const log = new AuditFile(handle, (await handle.stat()).size);
    const lines = await log.marker();
    const first = (await log.revisionAfter(0))?.revision;
    if (first === undefined) return lines;

    const last = await log.lastRevision();
    for (const revision of new Set(revisions)) {
      if (first <= revision && revision <= last) lines.push(...(await log.linesOf(revision)));
    }
    return [...lines, `{"revision":${last}}`];
  } finally {
    await handle.close();
  }
}

interface Match {
  readonly revision: number;
  /** The offset of the next line. */
  readonly end: number;
}

class AuditFile {
  readonly #handle: FileHandle;
  readonly #size: number;

  constructor(handle: FileHandle, size: number) {
    this.#handle = handle;
    this.#size = size;
  }

  /** Decodes one character per byte, so that string offsets are file offsets. */
  async #read(from: number, length = readBytes): Promise<string> {
    const { buffer, bytesRead } = await this.#handle.read(Buffer.alloc(length), 0, length, from);
    return buffer.toString("latin1", 0, bytesRead);
  }

  /** The `start_revision` line at the head of the file, if there is one. */
  async marker(): Promise<string[]> {
    return markerLine.exec(await this.#read(0))?.slice(0, 1) ?? [];
  }

  /** The first line with a revision that ends after `from`. */
  async revisionAfter(from: number): Promise<Match | undefined> {
    for (let at = from; at < this.#size; at += readBytes - overlapBytes) {
      const [match] = (await this.#read(at)).matchAll(lineEnd);
      if (match) return { revision: Number(match[1]), end: at + match.index + match[0].length };
    }
    return undefined;
  }

  /** 0 if no line has a revision. */
  async lastRevision(): Promise<number> {
    for (let end = this.#size; end > 0; end -= readBytes - overlapBytes) {
      const match = [...(await this.#read(Math.max(0, end - readBytes))).matchAll(lineEnd)].at(-1);
      if (match) return Number(match[1]);
    }
    return 0;
  }

  /** The change record of a revision: one line, or none. */
  async linesOf(revision: number): Promise<string[]> {
    // Invariant: lines that end before `low` have lower revisions, and the first line that ends after `high`
    // does not.
    let low = 0;
    let high = this.#size;
    while (high - low > readBytes) {
      const middle = Math.floor((low + high) / 2);
      const match = await this.revisionAfter(middle);
      if (match === undefined || match.revision >= revision) high = middle;
      else low = match.end;
    }
    const last = await this.revisionAfter(high);
    const text = await this.#read(low, (last?.end ?? this.#size) - low);
    const ending = `"revision":${revision}}`;
    return Buffer.from(text, "latin1")
      .toString()
      .split("\n")
      .filter((line) => line.endsWith(ending) && line.includes('"changes":'));
  }
}
