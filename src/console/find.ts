/**
 * Substring search over keys. The server scans a limited number of keys per call, so the search is paginated.
 */

import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { prefixEnd, rangeStart } from "./bytes.ts";
import { read } from "./cluster.ts";
import { explore } from "./extensions.ts";
import type { Permission } from "./store.ts";

/** Yields pages of keys that contain `part`. Only ranges that the user may read are searched. */
export async function* findKeys(
  part: string,
  permissions: readonly Permission[] | undefined,
): AsyncGenerator<{ readonly keys: string[]; readonly lookedAt: number }> {
  const everything = [{ key: "\0", rangeEnd: prefixEnd(""), mayRead: true }];
  for (const { key, rangeEnd, mayRead } of permissions ?? everything) {
    for (let next = rangeStart(key); mayRead && next.length > 0; ) {
      const result = await read(explore.findKeys, {
        part: fromBinaryKey(part),
        key: next,
        range_end: fromBinaryKey(rangeEnd),
      });
      yield { keys: result.keys.map(toBinaryKey), lookedAt: Number(result.looked_at) };
      next = result.next;
    }
  }
}
