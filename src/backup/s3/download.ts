/** Reads objects and their metadata. */
import type { Readable } from "node:stream";
import {
  GetObjectCommand,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  type S3Client,
} from "@aws-sdk/client-s3";
import { statusOf } from "./s3-error.ts";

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
  let offset = 0;
  let totalBytes: number | undefined;
  let etag: string | undefined;
  for (let attempt = 1; ; attempt++) {
    const range = offset === 0 ? {} : { Range: `bytes=${offset}-` };
    const response = await client.send(new GetObjectCommand({ ...key, ...range }), options);
    const body = response.Body as Readable;
    const [, first, size] = /^bytes (\d+)-\d+\/(\d+)?/.exec(response.ContentRange ?? "") ?? [];
    const isPartial = first !== undefined || response.$metadata.httpStatusCode === 206;
    // A server may ignore the range and send the object from its start.
    let position = isPartial ? Number(first ?? offset) : 0;
    totalBytes ??= size !== undefined ? Number(size) : isPartial ? undefined : response.ContentLength;
    etag ??= response.ETag;
    const isReplaced = (response.ETag ?? etag) !== etag;
    if (isReplaced || position > offset) {
      body.destroy();
      throw new Error(
        isReplaced
          ? "the object was replaced during the download"
          : `the server sent bytes from ${position} instead of ${offset}`,
      );
    }
    let interruption: Error | undefined;
    try {
      for await (const chunk of body as AsyncIterable<Uint8Array>) {
        const unseen = chunk.subarray(offset - position);
        position += chunk.length;
        if (unseen.length === 0) continue;
        offset = position;
        attempt = 0;
        yield unseen;
      }
    } catch (error) {
      interruption = error as Error;
    }
    // Without Content-Length, a truncated body can be indistinguishable from a complete one.
    totalBytes ??= (await client.send(new HeadObjectCommand(key), options)).ContentLength;
    if (totalBytes === undefined ? interruption === undefined : offset === totalBytes) return;
    if (attempt >= attemptsMax || offset > (totalBytes ?? offset)) {
      const detail = interruption === undefined ? "" : `: ${interruption.message}`;
      throw new Error(`received ${offset} of ${totalBytes ?? "an unknown number of"} bytes${detail}`);
    }
  }
}
