/** Substring search over keys and values. There is no index: the keys of the span are scanned in steps. */

import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { SubstringSearch } from "../substring-search.ts";
import { pageBytesMax } from "./level.ts";
import { keysPerStep, MergedScan } from "./merged-scan.ts";
import { isEmpty, type ReadView } from "./read-view.ts";

export interface FindRequest {
  readonly span: KeySpan;
  /** The substring to find, at least one byte long. ASCII letters match case-insensitively. */
  readonly substring: BinaryKey;
  /** A key also matches if its value contains the substring. */
  readonly inValues?: boolean;
  /** Maximum number of keys to return. */
  readonly limit: number;
  /** Maximum number of keys to scan, regardless of the number of matches. */
  readonly scannedMax: number;
}

export interface FoundKeys {
  readonly keys: readonly BinaryKey[];
  /** The key at which to resume the search, or undefined if all keys were scanned. */
  readonly next: BinaryKey | undefined;
  readonly scanned: number;
}

/** Limits on the values that one step reads, and that one call searches. */
const stepBytesMax = 256 * 1024;
const valueBytesMax = 16 * 1024 * 1024;

export function* findKeys(view: ReadView, request: FindRequest): Steps<FoundKeys> {
  const { span, limit, scannedMax, inValues } = request;
  const search = yield* SubstringSearch.of(request.substring, { ignoreCase: true });
  const keys: BinaryKey[] = [];
  let scanned = 0;
  let bytes = 0;
  let valueBytes = 0;
  if (isEmpty(span)) return { keys, next: undefined, scanned };

  const scan = new MergedScan(view, span, { keysOnly: !inValues });
  while (!scan.done) {
    const rows: Version[] = [];
    scan.fill(rows, keysPerStep, stepBytesMax);
    for (const row of rows) {
      const { key } = row;
      const isAtLimit = keys.length === limit || scanned === scannedMax || valueBytes >= valueBytesMax;
      if (isAtLimit) return { keys, next: key, scanned };

      const matchAt = yield* indexInRow(search, row, request);
      valueBytes += row.value.length;
      if (matchAt < 0) {
        scanned++;
        continue;
      }

      bytes += key.length;
      const isPageFull = bytes > pageBytesMax && keys.length > 0;
      if (isPageFull) return { keys, next: key, scanned };
      keys.push(key);
      scanned++;
    }
    yield;
  }
  return { keys, next: undefined, scanned };
}

const indexInRow = (search: SubstringSearch, row: Version, { inValues }: FindRequest): Steps<number> =>
  inValues ? indexInKeyOrValue(search, row) : search.indexIn(row.key);

function* indexInKeyOrValue(search: SubstringSearch, { key, value }: Version): Steps<number> {
  const matchAt = yield* search.indexIn(key);
  return matchAt >= 0 ? matchAt : yield* search.indexIn(toBinaryKey(value));
}
