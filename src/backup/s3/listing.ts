/** Pages through ListObjectsV2. A listing that may be incomplete is an error. */
import {
  ListObjectsV2Command,
  type ListObjectsV2CommandInput,
  type ListObjectsV2CommandOutput,
  type S3Client,
} from "@aws-sdk/client-s3";
import { BadResponseError } from "./s3-error.ts";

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
  const pagination = new Pagination();
  let ContinuationToken: string | undefined;

  do {
    const page = await client.send(new ListObjectsV2Command({ ...input, ContinuationToken }));
    ContinuationToken = pagination.accept(page);
    yield page;
  } while (ContinuationToken !== undefined);
}

/** Verifies that the pages of one listing are well-formed, and that each one advances. */
class Pagination {
  readonly #tokens = new Set<string>();
  readonly #firstKeys = new Set<string>();
  #pageNumber = 0;
  #emptyPages = 0;

  /**
   * Returns the token of the next page, or undefined if this is the last. @throws Error if the listing may be
   * incomplete.
   */
  accept(page: ListObjectsV2CommandOutput): string | undefined {
    this.#pageNumber++;
    const token = this.#nextToken(page);
    this.#checkEntries(page);
    this.#checkProgress(page);
    return token;
  }

  #nextToken({ IsTruncated, NextContinuationToken: token }: ListObjectsV2CommandOutput): string | undefined {
    if (token && !this.#tokens.has(token)) {
      this.#tokens.add(token);
      return token;
    }

    if (IsTruncated === false) return undefined;
    if (token) throw this.#incomplete("repeats a continuation token");
    if (IsTruncated) throw this.#incomplete("is truncated and has no continuation token");
    throw this.#incomplete("has no IsTruncated element");
  }

  #checkEntries({ KeyCount = 0, Contents = [], CommonPrefixes = [] }: ListObjectsV2CommandOutput): void {
    const hasPartialObject = Contents.some(({ Key, Size }) => !Key || Size === undefined);
    if (hasPartialObject) throw this.#incomplete("has an object without a key or size");

    const entryCount = Contents.length + CommonPrefixes.length;
    if (entryCount < KeyCount) throw this.#incomplete("has fewer entries than its KeyCount");
  }

  #checkProgress({ Contents = [], CommonPrefixes = [] }: ListObjectsV2CommandOutput): void {
    const firstKey = Contents[0]?.Key ?? CommonPrefixes[0]?.Prefix;
    if (firstKey === undefined) {
      this.#emptyPages++;
      if (this.#emptyPages > consecutiveEmptyPagesMax)
        throw this.#incomplete(`follows ${consecutiveEmptyPagesMax} empty pages`);
      return;
    }

    if (this.#firstKeys.has(firstKey)) throw this.#incomplete("repeats an earlier page");
    this.#firstKeys.add(firstKey);
    this.#emptyPages = 0;
  }

  #incomplete(reason: string): Error {
    return new BadResponseError(`the listing may be incomplete: page ${this.#pageNumber} ${reason}`);
  }
}
