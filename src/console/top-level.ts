/** What the top level of the tree consists of. */
import { prefixEnd } from "./bytes.ts";
import { type LevelRange, readLevel } from "./level.ts";
import type { Selected } from "./selection.ts";
import { dirOf } from "./separator.ts";
import { type Permission, rangesIn } from "./store.ts";

export interface TopLevel {
  readonly ranges: readonly Omit<LevelRange, "limit" | "revision">[];
  /** The single keys that the user may read outside the ranges. */
  readonly keys: readonly string[];
}

export function topLevelOf(permissions: readonly Permission[] | undefined): TopLevel {
  if (permissions === undefined) return { ranges: [{ prefix: "", from: "", end: prefixEnd("") }], keys: [] };

  const readable = permissions.filter(({ mayRead }) => mayRead);
  const { ranges = [], keys = [] } = Object.groupBy(readable, ({ rangeEnd }) =>
    rangeEnd === "" ? "keys" : "ranges",
  );
  const isOutside = (key: string) => rangesIn(key, ranges, "mayRead")[0]?.key !== key;
  return {
    ranges: rangesIn("", ranges, "mayRead").map(({ key, rangeEnd }) => ({
      prefix: dirOf(key),
      from: key,
      end: rangeEnd,
    })),
    keys: [...new Set(keys.map(({ key }) => key))].filter(isOutside),
  };
}

/** Yields all entries of the top level at `revision` (0 for the current one), page by page. */
export async function* readTopLevel(
  { ranges, keys }: TopLevel,
  revision: number,
): AsyncGenerator<Selected[]> {
  for (const range of ranges) {
    for (let from: string | undefined = range.from; from !== undefined;) {
      const { entries, next } = await readLevel({ ...range, from, limit: 0, revision });
      yield entries;
      from = next;
    }
  }
  yield keys.map((key) => ({ key, isDirectory: false }));
}
