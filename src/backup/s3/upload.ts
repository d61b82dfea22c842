/** Uploads one object, in a single request or in parts, without replacing an existing object. */
import { createHash, randomUUID } from "node:crypto";
import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  type HeadObjectCommandOutput,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { concatBytes } from "../../lib/bytes.ts";
import type { OutageWait } from "../target.ts";
import { download, head, type ObjectKey } from "./download.ts";
import { repeatDuringOutage } from "./outlast-outages.ts";
import { digest } from "./payload-digests.ts";
import { BadResponseError, isOutage, mayBeUnsupportedHeader } from "./s3-error.ts";

const mebibyte = 1024 * 1024;
/** The least that S3 allows. Small parts save memory, and are more likely to pass between two outages. */
const partBytesMin = 5 * mebibyte;
/** S3's limit per object. */
const partsMax = 10_000;
/** Parts in flight. One more part is buffered meanwhile. */
const concurrentParts = 2;
/** The metadata key that identifies the upload that created an object. */
const idKey = "etclite-upload";

/** What the uploads to one server have learned about it. */
export interface ServerFeatures {
  conditionalWrites: boolean;
}

type Stored = Pick<HeadObjectCommandOutput, "ETag" | "ServerSideEncryption">;
type Condition = { readonly IfNoneMatch?: "*" };

interface UploadControl {
  readonly signal: AbortSignal | undefined;
  /** Without it, an outage fails a multipart upload. */
  readonly wait: OutageWait | undefined;
}

/** Another object has the key. */
export class KeyTakenError extends Error {}

export class Upload {
  readonly #client: S3Client;
  readonly #features: ServerFeatures;
  readonly #key: ObjectKey;
  readonly #options: { readonly abortSignal?: AbortSignal };
  readonly #wait: OutageWait | undefined;
  readonly #metadata = { [idKey]: randomUUID() };
  /** The MD5 of each part in order, in hexadecimal. */
  readonly #partMd5s: string[] = [];
  #hasEtagMismatch = false;
  #hasFailed = false;

  constructor(client: S3Client, features: ServerFeatures, key: ObjectKey, { signal, wait }: UploadControl) {
    this.#client = client;
    this.#features = features;
    this.#key = key;
    this.#options = signal === undefined ? {} : { abortSignal: signal };
    this.#wait = wait;
  }

  /**
   * @throws `KeyTakenError`, the errors of `content` and of the client, or an Error if the server stored
   * other bytes.
   */
  async send(content: AsyncIterable<Uint8Array>, totalBytes: number): Promise<void> {
    const partBytes = Math.max(partBytesMin, Math.ceil(totalBytes / partsMax / mebibyte) * mebibyte);
    if (totalBytes > partBytes) await this.#sendMultipart(inParts(content, partBytes));
    else await this.#sendSingle(content);
    if (this.#hasEtagMismatch) await this.#verifyOrDelete(partBytes);
  }

  async #sendSingle(content: AsyncIterable<Uint8Array>): Promise<void> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of content) chunks.push(chunk);
    const input = { ...this.#key, Metadata: this.#metadata };
    await this.#sendBody(1, concatBytes(chunks), (body) =>
      this.#commit((condition) =>
        this.#client.send(new PutObjectCommand({ ...input, ...body, ...condition }), this.#options),
      ),
    );
  }

  async #sendMultipart(parts: AsyncIterable<Uint8Array>): Promise<void> {
    const create = new CreateMultipartUploadCommand({ ...this.#key, Metadata: this.#metadata });
    const { UploadId } = await this.#client.send(create, this.#options);
    if (!UploadId) throw new Error("the response to CreateMultipartUpload has no upload ID");
    const upload = { ...this.#key, UploadId };
    const sent: Promise<CompletedPart>[] = [];
    try {
      for await (const part of parts) {
        await sent.at(-concurrentParts);
        const PartNumber = sent.length + 1;
        const sending = this.#sendBody(PartNumber, part, (body) =>
          this.#keepingParts(part.length, () =>
            this.#client.send(new UploadPartCommand({ ...upload, ...body, PartNumber }), this.#options),
          ),
        ).then(({ ETag }) => ({ PartNumber, ETag }));
        // A rejection is handled when the part is awaited, which may be later.
        sending.catch(() => {});
        sent.push(sending);
      }
      const MultipartUpload = { Parts: await Promise.all(sent) };
      await this.#commit((condition) =>
        this.#keepingParts(0, () =>
          this.#client.send(
            new CompleteMultipartUploadCommand({ ...upload, ...condition, MultipartUpload }),
            this.#options,
          ),
        ),
      );
    } catch (error) {
      this.#hasFailed = true;
      await Promise.allSettled(sent);
      // If the abort fails too, `removeUnfinished` aborts the upload later.
      await this.#client.send(new AbortMultipartUploadCommand(upload)).catch(() => {});
      throw error;
    }
  }

  /** Sends a request of a multipart upload, and repeats it during an outage unless the upload has failed. */
  #keepingParts<T>(bytes: number, request: () => Promise<T>): Promise<T> {
    const wait = this.#wait;
    if (wait === undefined) return request();

    let hasWaited = false;
    const send = async () => {
      if (hasWaited) await this.#requireEndOfOutage();
      return request();
    };

    return repeatDuringOutage(send, bytes, async (reason, ...attempt) => {
      if (this.#hasFailed) throw new Error(reason);
      await wait(reason, ...attempt);
      hasWaited = true;
    });
  }

  /**
   * Sends no body, because a gateway may read an entire part from a metered link before it reports an outage.
   * @throws the error of an outage.
   */
  async #requireEndOfOutage(): Promise<void> {
    await head(this.#client, this.#key, this.#options).catch((error: unknown) => {
      if (isOutage(error)) throw error;
    });
  }

  /**
   * Sends an object or a part with its MD5, and compares the ETag with it in case the server ignores request
   * digests.
   */
  async #sendBody(
    partNumber: number,
    Body: Uint8Array,
    request: (body: { readonly Body: Uint8Array; readonly ContentMD5: string }) => Promise<Stored>,
  ): Promise<Stored> {
    const md5 = await digest("md5", Body);
    this.#partMd5s[partNumber - 1] = md5.toString("hex");
    const stored = await request({ Body, ContentMD5: md5.toString("base64") });
    // With SSE-KMS the ETag only looks like an MD5.
    if (!stored.ServerSideEncryption?.startsWith("aws:kms")) {
      const reported = /^"?([0-9a-f]{32})"?$/i.exec(stored.ETag ?? "")?.[1]?.toLowerCase();
      if (reported !== undefined && reported !== md5.toString("hex")) this.#hasEtagMismatch = true;
    }
    return stored;
  }

  /** Reads the object back: a mismatching ETag means corruption, or a server whose ETags are not MD5s. */
  async #verifyOrDelete(partBytes: number): Promise<void> {
    try {
      const md5s: string[] = [];
      for await (const part of inParts(download(this.#client, this.#key, this.#options), partBytes)) {
        md5s.push((await digest("md5", part)).toString("hex"));
      }
      if ((md5s.join() || createHash("md5").digest("hex")) !== this.#partMd5s.join()) {
        throw new BadResponseError(
          "the stored object is corrupt: its MD5 differs from that of the uploaded bytes",
        );
      }
    } catch (error) {
      await this.#client.send(new DeleteObjectCommand(this.#key));
      throw error;
    }
  }

  /** Sends the request that makes the object visible. */
  async #commit(request: (condition: Condition) => Promise<Stored>): Promise<Stored> {
    if (this.#features.conditionalWrites) {
      try {
        return await request({ IfNoneMatch: "*" });
      } catch (error) {
        if (!mayBeUnsupportedHeader(error)) return this.#recover(error);
      }
    }
    // Checking first is not atomic. That suffices because each writer's keys contain a random ID.
    const stored =
      (await this.#findOwnObject()) ?? (await request({}).catch((error: unknown) => this.#recover(error)));
    this.#features.conditionalWrites = false;
    return stored;
  }

  /**
   * If a response is lost, the client repeats the request, which then conflicts with the upload's own object.
   */
  async #recover(error: unknown): Promise<Stored> {
    const own = await this.#findOwnObject().catch((headError: unknown) => {
      throw headError instanceof KeyTakenError ? headError : error;
    });
    if (own === undefined) throw error;
    return own;
  }

  /** Returns undefined if the key does not exist. @throws `KeyTakenError` if another upload created it. */
  async #findOwnObject(): Promise<Stored | undefined> {
    const object = await head(this.#client, this.#key, this.#options);
    if (object !== undefined && object.Metadata?.[idKey] !== this.#metadata[idKey]) throw new KeyTakenError();
    return object;
  }
}

/** Regroups `content` into parts of `partBytes`. The last part may be shorter. */
async function* inParts(
  content: AsyncIterable<Uint8Array>,
  partBytes: number,
): AsyncGenerator<Uint8Array, void, undefined> {
  let part = new Uint8Array(partBytes);
  let bytes = 0;
  for await (const chunk of content) {
    for (let offset = 0; offset < chunk.length;) {
      const taken = chunk.subarray(offset, offset + partBytes - bytes);
      part.set(taken, bytes);
      offset += taken.length;
      bytes += taken.length;
      if (bytes < partBytes) continue;
      yield part;
      part = new Uint8Array(partBytes);
      bytes = 0;
    }
  }
  if (bytes > 0) yield part.subarray(0, bytes);
}
