/**
 * Persists a member's recovery points, so that entries not yet backed up keep their timestamps across a
 * restart. Writes are best-effort: a lost line only reduces the precision of point-in-time recovery.
 */
import { basename, dirname } from "node:path";
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import { replaceFile } from "../../lib/disk.ts";
import type { RaftIndex, Revision, Term } from "../../lib/ids.ts";
import { appendFile } from "../../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { readOptionalState } from "../../runtime/files/read-state.ts";
import type { RecoveryPoint } from "../names.ts";

/** A recovery point with its entry's term, which the log reader uses to verify the entry. */
export type AppliedPoint = RecoveryPoint & LogPosition;

/** Number of obsolete lines after which the file is rewritten. */
const staleLinesMax = 4096;

/** A small text file. Tests use an in-memory implementation. */
export interface TextFile {
  /** Returns an empty string if the file does not exist or stays unreadable; see `readOptionalState`. */
  read(): Promise<string>;
  /** Does not sync. */
  append(text: string): Promise<void>;
  /** Atomic, and durable when it resolves. */
  replace(text: string): Promise<void>;
}

export const textFileAt = (path: string): TextFile => ({
  read: async () => (await readOptionalState(nodeDisk, path, (text) => text)) ?? "",
  append: (text) => appendFile(path, text, { mode: 0o600 }),
  replace: (text) => replaceFile(nodeDisk, dirname(path), basename(path), text),
});

export class RecoveryPointsFile {
  readonly #text: TextFile;
  /** The header line. Points written by another member or cluster are ignored. */
  readonly #header: string;
  #lines = 0;
  #work: Promise<void> = Promise.resolve();

  constructor(text: TextFile, owner: string) {
    this.#text = text;
    this.#header = `recovery points of ${owner}\n`;
  }

  /** Rejects as `TextFile.read` does. */
  async read(): Promise<AppliedPoint[]> {
    const text = await this.#text.read();
    if (!text.startsWith(this.#header)) {
      this.replace([]);
      return [];
    }
    const lines = text.slice(this.#header.length).split("\n").slice(0, -1);
    const points = lines.flatMap((line) => pointOf(line) ?? []);
    this.#lines = lines.length;

    // Appends are not synced, so a power failure can leave half a line. The next point must not be appended
    // to that.
    if (!text.endsWith("\n")) this.replace(points);
    return points;
  }

  /** Appends `point`. `kept` lists all points still needed, including this one. */
  add(point: AppliedPoint, kept: readonly AppliedPoint[]): void {
    this.#lines++;
    if (this.#lines > kept.length + staleLinesMax) this.replace(kept);
    else this.#enqueue(() => this.#text.append(lineOf(point)));
  }

  replace(points: readonly AppliedPoint[]): void {
    this.#lines = points.length;
    const text = this.#header + points.map(lineOf).join("");
    this.#enqueue(() => this.#text.replace(text));
  }

  #enqueue(write: () => Promise<void>): void {
    this.#work = this.#work.then(write).catch(() => {});
  }
}

const lineOf = ({ index, term, revision, atMs }: AppliedPoint): string =>
  `${index} ${term} ${revision} ${atMs}\n`;

function pointOf(line: string): AppliedPoint | undefined {
  const [index, term, revision, atMs] = line.split(" ").map(Number);
  if (![index, term, revision, atMs].every(Number.isSafeInteger)) return undefined;
  return { index: index as RaftIndex, term: term as Term, revision: revision as Revision, atMs: atMs! };
}
