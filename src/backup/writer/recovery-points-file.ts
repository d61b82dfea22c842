/**
 * The points of a member in a file beside its data, so that they outlast a restart: what is in the log, and not in the backup yet, can then
 * still be restored to a time. Nobody waits for it, and a line that is lost only makes times less exact.
 */
import { appendFile, readFile, rename, writeFile } from "node:fs/promises";
import type { RaftIndex, Revision, Term } from "../../lib/ids.ts";
import type { LogPosition } from "../../wal/entry-runs.ts";
import type { RecoveryPoint } from "../names.ts";

/** A point with the term of its entry, by which the log's reader knows that it has the right one. */
export type AppliedPoint = RecoveryPoint & LogPosition;

/** Lines of points that are forgotten, before the file is written anew. */
const staleLinesMax = 4096;

/** Where the text is; a test has it in memory. */
export interface TextFile {
  /** Empty if there is none. */
  read(): Promise<string>;
  append(text: string): Promise<void>;
  replace(text: string): Promise<void>;
}

export const textIn = (path: string): TextFile => ({
  read: () => readFile(path, "utf8").catch(() => ""),
  append: (text) => appendFile(path, text, { mode: 0o600 }),
  async replace(text) {
    await writeFile(`${path}.tmp`, text, { mode: 0o600 });
    await rename(`${path}.tmp`, path);
  },
});

export class RecoveryPointsFile {
  readonly #text: TextFile;
  /** The first line: points of another member or cluster mean nothing here. */
  readonly #head: string;
  #lines = 0;
  #work: Promise<void> = Promise.resolve();

  constructor(text: TextFile, owner: string) {
    this.#text = text;
    this.#head = `moments of ${owner}\n`;
  }

  /** Never rejects. */
  async read(): Promise<AppliedPoint[]> {
    const text = await this.#text.read();
    if (!text.startsWith(this.#head)) {
      this.replace([]);
      return [];
    }
    const lines = text.slice(this.#head.length).split("\n").slice(0, -1);
    this.#lines = lines.length;
    return lines.flatMap((line) => pointOf(line) ?? []);
  }

  /** `kept` are all that are still of use, this one included. */
  add(point: AppliedPoint, kept: readonly AppliedPoint[]): void {
    if (++this.#lines > kept.length + staleLinesMax) this.replace(kept);
    else this.#then(() => this.#text.append(lineOf(point)));
  }

  replace(points: readonly AppliedPoint[]): void {
    this.#lines = points.length;
    const text = this.#head + points.map(lineOf).join("");
    this.#then(() => this.#text.replace(text));
  }

  #then(write: () => Promise<void>): void {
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
