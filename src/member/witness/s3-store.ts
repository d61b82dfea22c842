/** A witness in one S3 object. Unlike a backup, it never drops a condition that the server rejects. */
import { createHash } from "node:crypto";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3Client,
} from "@aws-sdk/client-s3";
import type { ObjectKey } from "../../backup/s3/download.ts";
import { createClient } from "../../backup/s3/open-s3-target.ts";
import { codeOf, isThrottled, reasonOf, Secrets, statusOf } from "../../backup/s3/s3-error.ts";
import type { WitnessUrl } from "../../config/witness-url.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { ThrottledError, type Versioned } from "../../replication/raft/witness/store.ts";
import type { Connect, WitnessConnection } from "./on-demand-store.ts";

/**
 * A record has less than 600 bytes, and there are at most 8. The limit keeps a mistyped key from downloading
 * a large object.
 */
const recordBytesMax = 8_192;
/** One for each connection that concurrent writes may have left. */
const readRetries = 2;

type Condition = Pick<PutObjectCommandInput, "IfMatch" | "IfNoneMatch">;
type Outcome = "written" | "rejected" | "conflict";

const withoutQuotes = (etag: string): string => etag.replace(/^"(.+)"$/, "$1");

/** @throws Error if the AWS settings are invalid. Sends no request. */
export async function s3Connector({ hosts: [bucket], key }: WitnessUrl): Promise<Connect> {
  const secrets = new Secrets();
  // A retry of a write whose response was lost would report that the write had failed.
  const client = await createClient(secrets, { maxAttempts: 1 });
  const connection = new S3Connection(client, secrets, { Bucket: bucket!, Key: key });
  return async () => connection;
}

class S3Connection implements WitnessConnection {
  readonly #client: S3Client;
  readonly #secrets: Secrets;
  readonly #key: ObjectKey;
  /**
   * The form of an ETag in `If-Match` with which a write has succeeded. Some Ceph gateways and DigitalOcean
   * Spaces match only the bare form, whereas HTTP and Cloudflare R2 require the quotes.
   */
  #etagForm: "quoted" | "bare" | undefined;
  /** As of the latest read. */
  #etag: string | undefined;

  constructor(client: S3Client, secrets: Secrets, key: ObjectKey) {
    this.#client = client;
    this.#secrets = secrets;
    this.#key = key;
  }

  async read(signal: AbortSignal): Promise<Versioned | undefined> {
    try {
      const { Body, ETag, ContentLength = 0 } = await this.#get(signal, readRetries);
      if (ContentLength > recordBytesMax)
        throw new Error("the object is not a witness's record: choose an unused key");
      if (!ETag) throw new Error("the server sent no ETag, which conditional writes need");

      this.#etag = ETag;
      return { value: await Body!.transformToString(), version: ETag, storeId: this.#key.Bucket };
    } catch (error) {
      if (codeOf(error) === "NoSuchKey") return undefined;
      throw this.#error(error);
    }
  }

  async swap(version: string | undefined, value: string, signal: AbortSignal): Promise<boolean> {
    const outcome =
      version === undefined
        ? await this.#put({ IfNoneMatch: "*" }, value, signal)
        : await this.#replace(version, value, signal);
    return outcome === "written";
  }

  async #replace(version: string, value: string, signal: AbortSignal): Promise<Outcome> {
    const bare = withoutQuotes(version);
    if (this.#etagForm === "bare") return this.#put({ IfMatch: bare }, value, signal);

    const outcome = await this.#put({ IfMatch: version }, value, signal);
    if (outcome === "written") this.#etagForm = "quoted";
    if (outcome !== "rejected") return outcome;

    const mayNeedBareForm = this.#etagForm === undefined && bare !== version && version === this.#etag;
    if (!mayNeedBareForm) return outcome;

    // Another server may ignore a condition without quotes, so a lost race must never lead to one.
    const current = await this.read(signal);
    if (current?.version !== version) return outcome;

    const bareOutcome = await this.#put({ IfMatch: bare }, value, signal);
    if (bareOutcome === "written") this.#etagForm = "bare";
    return bareOutcome;
  }

  async delete(abortSignal: AbortSignal): Promise<void> {
    try {
      await this.#client.send(new DeleteObjectCommand(this.#key), { abortSignal });
    } catch (error) {
      if (codeOf(error) !== "NoSuchKey") throw this.#error(error);
    }
  }

  close(): void {
    this.#client.destroy();
  }

  async #get(abortSignal: AbortSignal, retries: number): Promise<GetObjectCommandOutput> {
    try {
      return await this.#client.send(new GetObjectCommand(this.#key), { abortSignal });
    } catch (error) {
      // MinIO closes a connection without notice after it has rejected a write on it.
      const wasClosed = ["ECONNRESET", "EPIPE"].includes((error as NodeJS.ErrnoException).code ?? "");
      if (retries === 0 || !wasClosed) throw error;
      return this.#get(abortSignal, retries - 1);
    }
  }

  async #put(condition: Condition, value: string, abortSignal: AbortSignal): Promise<Outcome> {
    const Body = encodeUtf8(value);
    // A bucket with Object Lock requires a digest.
    const ContentMD5 = createHash("md5").update(Body).digest("base64");
    const command = new PutObjectCommand({ ...this.#key, Body, ContentMD5, ...condition });

    try {
      await this.#client.send(command, { abortSignal });
      return "written";
    } catch (error) {
      if (statusOf(error) === 412 || codeOf(error) === "NoSuchKey") return "rejected";
      // Amazon S3 responds 409 to the loser of two concurrent writes. The winner may not be visible yet.
      if (statusOf(error) === 409) return "conflict";
      throw this.#error(error);
    }
  }

  #error(error: unknown): Error {
    const reason = this.#secrets.redact(reasonOf(error));
    if (isThrottled(error)) return new ThrottledError(reason);

    const hint =
      statusOf(error) === 501 ? "; a witness needs a server with conditional writes (If-Match)" : "";
    return new Error(reason + hint);
  }
}
