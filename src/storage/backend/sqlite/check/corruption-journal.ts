/**
 * `corruption.jsonl`, next to the database: one JSON record per line. It is a separate file because a corrupt
 * database may not be writable, and it is in the same directory so that it disappears when the database is
 * replaced.
 */

import { constants } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { replaceFile } from "../../../../lib/disk.ts";
import { open } from "../../../../runtime/disk/claimed-files.ts";
import { confirmRead } from "../../../../runtime/disk/confirm-read.ts";
import { nodeDisk, writeAll } from "../../../../runtime/disk/disk.ts";
import { syncHandle } from "../../../../runtime/disk/drive-cache.ts";
import type { CorruptionJournal, CorruptionRecord } from "../../backend.ts";

const fileName = "corruption.jsonl";

const lineOf = (record: CorruptionRecord): string => `${JSON.stringify(record)}\n`;

/**
 * Opens the journal in `dir` and reads its records. An incomplete last line, left by a crash, is ignored and
 * later overwritten. An invalid line counts as a record that the disk has lost, because no other copy exists.
 */
export async function openCorruptionJournal(dir: string): Promise<CorruptionJournal> {
  const file = join(dir, fileName);
  const content = await confirmRead(() => readContent(file), {
    dropCaches: () => nodeDisk.dropCache?.(file),
    findingOf: ({ invalidLines }) => (invalidLines.length > 0 ? invalidLines.join("\n") : undefined),
  });
  return journalOf(dir, content);
}

interface Content {
  readonly records: CorruptionRecord[];
  readonly invalidLines: readonly string[];
  /** The length of the complete lines. */
  readonly sizeBytes: number;
}

async function readContent(file: string): Promise<Content> {
  const bytes = await readFile(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return Buffer.alloc(0);
    throw error;
  });
  const sizeBytes = bytes.lastIndexOf("\n") + 1;
  const lines = bytes.toString("utf8", 0, sizeBytes).split("\n").slice(0, -1);

  const records: CorruptionRecord[] = [];
  const invalidLines: string[] = [];
  for (const line of lines) {
    const record = recordIn(line);
    if (record === undefined) invalidLines.push(line);
    else records.push(record);
  }
  return { records, invalidLines, sizeBytes };
}

function recordIn(line: string): CorruptionRecord | undefined {
  try {
    const record = JSON.parse(line);
    return typeof record?.event === "string" ? record : undefined;
  } catch {
    return undefined;
  }
}

function journalOf(dir: string, content: Content): CorruptionJournal {
  const file = join(dir, fileName);
  const { records } = content;
  let { sizeBytes } = content;

  const write = async (record: CorruptionRecord): Promise<void> => {
    const line = Buffer.from(lineOf(record));
    // Windows cannot truncate a file that was opened for appending.
    const handle = await open(file, constants.O_WRONLY | constants.O_CREAT, 0o600);
    const writeSome = async (bytes: Uint8Array, offset: number, position: number) =>
      (await handle.write(bytes, offset, bytes.length - offset, position)).bytesWritten;
    try {
      await handle.truncate(sizeBytes);
      await writeAll(writeSome, line, sizeBytes);
      await syncHandle(handle);
    } finally {
      await handle.close();
    }
    if (sizeBytes === 0) await nodeDisk.syncDir(dir);
    sizeBytes += line.length;
  };
  let last: Promise<unknown> = Promise.resolve();
  return {
    records,
    append(record) {
      const written = last.then(() => write(record));
      last = written.catch(() => {});
      return written;
    },
    async dropRejectionsAfter(lastIndex) {
      const kept = records.filter((record) => record.event !== "rejected" || record.index <= lastIndex);
      if (kept.length === records.length) return;

      const text = kept.map(lineOf).join("");
      await replaceFile(nodeDisk, dir, fileName, text);
      sizeBytes = Buffer.byteLength(text);
      records.splice(0, records.length, ...kept);
    },
  };
}
