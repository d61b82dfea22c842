/**
 * Remembers the last deeply nested key that was converted. Neighbours share all but their last stems, so the
 * next conversion continues where the two keys part, instead of looking up every stem again.
 */
import { binarySearch } from "../../../../lib/binary-search.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import type { BinaryKey } from "../../backend.ts";

/** The two forms of a key, or of its start. */
export interface KeyForms<T> {
  readonly key: T;
  readonly stored: T;
}

type Form = keyof KeyForms<unknown>;

/** A key that has more levels than this is nested: one that shares nothing has no more. */
const plainLevelsMax = 4;

export class KeyPath {
  static readonly #ofReaders = new WeakMap<SqliteDatabase, KeyPath>();

  /** Returns the path that all readers of a connection share. The connection must never write. */
  static ofReader(db: SqliteDatabase): KeyPath {
    let path = KeyPath.#ofReaders.get(db);
    if (path === undefined) {
      // It changes when another connection has committed, which may have given a stem another tail.
      const dataVersion = db.prepare<{ data_version: number }>("PRAGMA data_version");
      path = new KeyPath(() => dataVersion.get()!.data_version);
      KeyPath.#ofReaders.set(db, path);
    }
    return path;
  }

  readonly #currentVersion: () => number;
  #version = 0;
  #forms: KeyForms<BinaryKey> = { key: "", stored: "" };
  /** The lengths of both forms after each level. */
  #levelEnds: readonly KeyForms<number>[] = [];

  /** @param currentVersion Must change whenever a stem may have been removed. */
  constructor(currentVersion: () => number) {
    this.#currentVersion = currentVersion;
  }

  get isEmpty(): boolean {
    return this.#levelEnds.length === 0;
  }

  /** Returns a new list of the levels with which `text`, a key in that `form`, starts. */
  sharedLevels(form: Form, text: BinaryKey): KeyForms<number>[] {
    const ends = this.#levelEnds;
    const known = this.#forms[form];
    const count = binarySearch(ends.length, (at) => {
      const end = ends[at]![form];
      return text.slice(0, end) !== known.slice(0, end);
    });
    if (count === 0) return [];
    if (this.#version === this.#currentVersion()) return ends.slice(0, count);

    this.#levelEnds = [];
    return [];
  }

  /** Returns the remembered key in one form, up to the end of a shared level. */
  upTo(form: Form, levelEnd: KeyForms<number>): BinaryKey {
    return this.#forms[form].slice(0, levelEnd[form]);
  }

  /**
   * Replaces the remembered key, unless that has all these levels already.
   * @param levelEnds The first levels of the key. Each is complete, and its stem is stored.
   */
  remember(levelEnds: readonly KeyForms<number>[], forms: () => KeyForms<BinaryKey>): void {
    const last = levelEnds.length - 1;
    if (levelEnds.length <= plainLevelsMax || levelEnds[last] === this.#levelEnds[last]) return;

    this.#version = this.#currentVersion();
    this.#forms = forms();
    this.#levelEnds = levelEnds;
  }
}
