/** Reads objects and their metadata. */
import type { Readable } from "node:stream";
import {
  GetObjectCommand,
  type GetObjectCommandOutput,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  type S3Client,
} from "@aws-sdk/client-s3";
import { BadResponseError, statusOf } from "./s3-error.ts";

export interface ObjectKey {
  readonly Bucket: string;
  readonly Key: string;
}

type RequestOptions = { readonly abortSignal?: AbortSignal };

/** Returns the object's metadata, or undefined if it does not exist. */
export async function head(
  client: S3Client,
  key: ObjectKey,
  options: RequestOptions = {},
): Promise<HeadObjectCommandOutput | undefined> {
  try {
    return await client.send(new HeadObjectCommand(key), options);
  } catch (error) {
    if (statusOf(error) !== 404) throw error;
    return undefined;
  }
}

/** Consecutive responses without a new byte after which the download fails. */
const attemptsMax = 5;

/**
 * Yields the object's bytes, and resumes with a range request if a response is truncated.
 * @throws the client's errors, or an Error if the object stays incomplete or changes during the download.
 */
export async function* download(
  client: S3Client,
  key: ObjectKey,
  options: RequestOptions = {},
): AsyncGenerator<Uint8Array, void, undefined> {
  const progress = new DownloadProgress();

  while (true) {
    const response = await client.send(new GetObjectCommand({ ...key, ...progress.range }), options);
    const interruption = yield* progress.receive(response);

    // Without Content-Length, a truncated body can be indistinguishable from a complete one.
    if (progress.totalBytes === undefined) {
      const metadata = await client.send(new HeadObjectCommand(key), options);
      progress.totalBytes = metadata.ContentLength;
    }

    const { offset, totalBytes } = progress;
    const isComplete = totalBytes === undefined ? interruption === undefined : offset === totalBytes;
    if (isComplete) return;
    if (!progress.mayResume) throw progress.incompleteError(interruption);
  }
}

/** What the responses so far have delivered of one object. */
class DownloadProgress {
  /** The number of bytes yielded. */
  offset = 0;
  totalBytes: number | undefined;
  #etag: string | undefined;
  /** Consecutive responses without a new byte. */
  #failedAttempts = 0;

  /** The parameter that requests the remaining bytes. */
  get range(): { Range?: string } {
    return this.offset === 0 ? {} : { Range: `bytes=${this.offset}-` };
  }

  get mayResume(): boolean {
    const isTooLong = this.totalBytes !== undefined && this.offset > this.totalBytes;
    return !isTooLong && this.#failedAttempts < attemptsMax;
  }

  /**
   * Yields the new bytes of a response, and returns the error that interrupted its body, if any.
   * @throws Error if the response does not continue the earlier ones.
   */
  async *receive(response: GetObjectCommandOutput): AsyncGenerator<Uint8Array, Error | undefined, undefined> {
    const body = response.Body as Readable;
    const { start, totalBytes } = extentOf(response, this.offset);
    this.totalBytes ??= totalBytes;
    this.#etag ??= response.ETag;

    const mismatch = this.#findMismatch(response.ETag, start);
    if (mismatch !== undefined) {
      body.destroy();
      throw new BadResponseError(mismatch);
    }

    this.#failedAttempts++;
    let position = start;
    try {
      for await (const chunk of body as AsyncIterable<Uint8Array>) {
        const unseen = chunk.subarray(this.offset - position);
        position += chunk.length;
        if (unseen.length === 0) continue;

        this.offset = position;
        this.#failedAttempts = 0;
        yield unseen;
      }
      return undefined;
    } catch (error) {
      return error as Error;
    }
  }

  incompleteError(interruption: Error | undefined): Error {
    const total = this.totalBytes ?? "an unknown number of";
    const detail = interruption === undefined ? "" : `: ${interruption.message}`;
    return new BadResponseError(`received ${this.offset} of ${total} bytes${detail}`);
  }

  #findMismatch(etag: string | undefined, start: number): string | undefined {
    if (etag !== undefined && etag !== this.#etag) return "the object was replaced during the download";
    if (start > this.offset) return `the server sent bytes from ${start} instead of ${this.offset}`;
    return undefined;
  }
}

/** The offset at which the body of a response starts, and the object's size if the response has it. */
function extentOf(
  response: GetObjectCommandOutput,
  requestedOffset: number,
): { start: number; totalBytes: number | undefined } {
  const [, first, size] = /^bytes (\d+)-\d+\/(\d+)?/.exec(response.ContentRange ?? "") ?? [];
  const isPartial = first !== undefined || response.$metadata.httpStatusCode === 206;

  // A server may ignore the range and send the object from its start.
  if (!isPartial) return { start: 0, totalBytes: response.ContentLength };

  return {
    start: Number(first ?? requestedOffset),
    totalBytes: size === undefined ? undefined : Number(size),
  };
}
