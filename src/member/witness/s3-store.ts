/** A witness in one S3 object. Unlike a backup, it never drops a condition that the server rejects. */
import {
  DeleteObjectCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  PutObjectCommand,
} from "@aws-sdk/client-s3";
import { createClient } from "../../backup/s3/open-s3-target.ts";
import { codeOf, reasonOf, Secrets, statusOf } from "../../backup/s3/s3-error.ts";
import type { WitnessUrl } from "../../config/witness-url.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import type { Connect, WitnessConnection } from "./on-demand-store.ts";

/**
 * A record has less than 600 bytes, and there are at most 8. The limit keeps a mistyped key from downloading
 * a large object.
 */
const recordBytesMax = 8_192;
/** One for each connection that concurrent writes may have left. */
const readRetries = 2;

/** @throws Error if the AWS settings are invalid. Sends no request. */
export async function s3Connector({ hosts: [Bucket], key: Key }: WitnessUrl): Promise<Connect> {
  const secrets = new Secrets();
  // A retry of a write whose response was lost would report that the write had failed.
  const client = await createClient(secrets, { maxAttempts: 1 });
  const fail = (error: unknown): never => {
    const hint =
      statusOf(error) === 501 ? "; a witness needs a server with conditional writes (If-Match)" : "";
    throw new Error(secrets.redact(reasonOf(error)) + hint);
  };
  // MinIO closes a connection without notice after it has rejected a write on it.
  const get = (abortSignal: AbortSignal, retries = readRetries): Promise<GetObjectCommandOutput> =>
    client
      .send(new GetObjectCommand({ Bucket, Key }), { abortSignal })
      .catch((error: NodeJS.ErrnoException) => {
        if (retries === 0 || !["ECONNRESET", "EPIPE"].includes(error.code ?? "")) throw error;
        return get(abortSignal, retries - 1);
      });
  const connection: WitnessConnection = {
    async read(abortSignal) {
      try {
        const { Body, ETag, ContentLength = 0 } = await get(abortSignal);
        if (ContentLength > recordBytesMax)
          throw new Error("the object is not a witness's record: choose an unused key");
        if (!ETag) throw new Error("the server sent no ETag, which conditional writes need");
        return { value: await Body!.transformToString(), version: ETag, storeId: Bucket! };
      } catch (error) {
        return codeOf(error) === "NoSuchKey" ? undefined : fail(error);
      }
    },
    swap(version, value, abortSignal) {
      const condition = version === undefined ? { IfNoneMatch: "*" } : { IfMatch: version };
      const command = new PutObjectCommand({ Bucket, Key, Body: encodeUtf8(value), ...condition });
      return client.send(command, { abortSignal }).then(
        () => true,
        // Amazon S3 responds 409 to the loser of two concurrent writes.
        (error) =>
          statusOf(error) === 412 || statusOf(error) === 409 || codeOf(error) === "NoSuchKey"
            ? false
            : fail(error),
      );
    },
    async delete(abortSignal) {
      await client
        .send(new DeleteObjectCommand({ Bucket, Key }), { abortSignal })
        .catch((error) => codeOf(error) === "NoSuchKey" || fail(error));
    },
    close: () => client.destroy(),
  };
  return async () => connection;
}
