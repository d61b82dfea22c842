/** Pages through ListObjectsV2. A listing that may be incomplete is an error. */
import {
  ListObjectsV2Command,
  type ListObjectsV2CommandInput,
  type ListObjectsV2CommandOutput,
  type S3Client,
} from "@aws-sdk/client-s3";

/** Empty pages are valid: Amazon S3 returns them while it skips delete markers, about 1,000 per page. */
const consecutiveEmptyPagesMax = 10_000;

/**
 * Yields every page. The generator completes only after the server has stated that nothing follows.
 * @throws the client's errors, or an Error if a page is malformed or the pagination does not advance.
 */
export async function* listPages(
  client: S3Client,
  input: ListObjectsV2CommandInput,
): AsyncGenerator<ListObjectsV2CommandOutput, void, undefined> {
  const tokens = new Set<string>();
  const firstKeys = new Set<string>();
  let ContinuationToken: string | undefined;
  let emptyPages = 0;
  for (let number = 1; ; number++) {
    const page = await client.send(new ListObjectsV2Command({ ...input, ContinuationToken }));
    const incomplete = (reason: string) =>
      new Error(`the listing may be incomplete: page ${number} ${reason}`);
    const { IsTruncated, NextContinuationToken: next, Contents = [], CommonPrefixes = [] } = page;
    const hasNewToken = !!next && !tokens.has(next);
    if (!hasNewToken && IsTruncated !== false) {
      if (next) throw incomplete("repeats a continuation token");
      throw incomplete(
        IsTruncated ? "is truncated and has no continuation token" : "has no IsTruncated element",
      );
    }
    if (Contents.some(({ Key, Size }) => !Key || Size === undefined)) {
      throw incomplete("has an object without a key or size");
    }
    if ((page.KeyCount ?? 0) > Contents.length + CommonPrefixes.length) {
      throw incomplete("has fewer entries than its KeyCount");
    }
    const firstKey = Contents[0]?.Key ?? CommonPrefixes[0]?.Prefix;
    if (firstKey !== undefined) {
      if (firstKeys.has(firstKey)) throw incomplete("repeats an earlier page");
      firstKeys.add(firstKey);
      emptyPages = 0;
    } else if (++emptyPages > consecutiveEmptyPagesMax) {
      throw incomplete(`follows ${consecutiveEmptyPagesMax} empty pages`);
    }
    yield page;
    if (!hasNewToken) return;
    tokens.add(next);
    ContinuationToken = next;
  }
}
