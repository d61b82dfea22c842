/**
 * Substring search over keys. The server scans a limited number of keys per call, so the search is paginated.
 */
import { fromBase64, prefixEnd, toBase64 } from "./bytes.ts";
import { read } from "./cluster.ts";
import type { Permission } from "./store.ts";

interface FindKeysResponse {
  readonly keys?: string[];
  readonly next?: string;
  readonly lookedAt?: string;
}

/** Yields pages of keys that contain `part`. Only ranges that the user may read are searched. */
export async function* findKeys(
  part: string,
  permissions: readonly Permission[] | undefined,
): AsyncGenerator<{ readonly keys: string[]; readonly lookedAt: number }> {
  const everything = [{ key: "\0", rangeEnd: prefixEnd(""), mayRead: true }];
  for (const { key, rangeEnd, mayRead } of permissions ?? everything) {
    let next: string | undefined = mayRead ? toBase64(key === "" ? "\0" : key) : undefined;
    while (next !== undefined) {
      const range = { key: next, ...(rangeEnd !== "" && { rangeEnd: toBase64(rangeEnd) }) };
      const result: FindKeysResponse = await read("etclitepb.Explore/FindKeys", {
        part: toBase64(part),
        ...range,
      });
      yield { keys: (result.keys ?? []).map(fromBase64), lookedAt: Number(result.lookedAt ?? 0) };
      next = result.next;
    }
  }
}
