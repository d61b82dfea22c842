/** A backup target in Amazon S3 or a compatible server. See DESIGN.md. */
import {
  AbortMultipartUploadCommand,
  DeleteObjectCommand,
  ListMultipartUploadsCommand,
  type S3Client,
} from "@aws-sdk/client-s3";
import { parseName } from "../names.ts";
import {
  type BackupContent,
  type BackupTarget,
  BackupTargetError,
  checkedContent,
  type ListedFile,
  type ListOptions,
  NameTakenError,
  type OutageWait,
  type S3Options,
} from "../target.ts";
import { download, head, type ObjectKey } from "./download.ts";
import { HiddenVersions } from "./hidden-versions.ts";
import { listPages } from "./listing.ts";
import { redacting } from "./outlast-outages.ts";
import { BadResponseError, codeOf, isOutage, reasonOf, type Secrets, statusOf } from "./s3-error.ts";
import { KeyTakenError, type ServerFeatures, Upload } from "./upload.ts";

export interface S3TargetOptions {
  readonly client: S3Client;
  /** Redacted from error messages. */
  readonly secrets: Secrets;
  readonly bucket: string;
  /** Prepended to each name. Empty, or ends with a slash. */
  readonly prefix: string;
  /** The target's name in messages. */
  readonly location: string;
  readonly onVersioned?: S3Options["onVersioned"];
}

const byName = (a: ListedFile, b: ListedFile): number => (a.name < b.name ? -1 : 1);

export class S3Target implements BackupTarget {
  readonly location: string;
  readonly #client: S3Client;
  readonly #secrets: Secrets;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #hiddenVersions: HiddenVersions | undefined;
  readonly #features: ServerFeatures = { conditionalWrites: true };
  /**
   * When each multipart upload was first listed (ms since 1970), for servers such as SeaweedFS that omit its
   * creation time.
   */
  #firstListedMs = new Map<string | undefined, number>();

  constructor({ client, secrets, bucket, prefix, location, onVersioned }: S3TargetOptions) {
    this.location = location;
    this.#client = client;
    this.#secrets = secrets;
    this.#bucket = bucket;
    this.#prefix = prefix;
    this.#hiddenVersions = onVersioned && new HiddenVersions(client, { bucket, prefix }, onVersioned);
  }

  async *scan(
    prefix: string,
    { startAfter }: ListOptions = {},
  ): AsyncGenerator<readonly ListedFile[], void, undefined> {
    // SeaweedFS ignores the prefix if StartAfter is outside it.
    const start = startAfter?.startsWith(prefix) ? { StartAfter: this.#prefix + startAfter } : {};
    for await (const { Contents = [] } of this.#pages({ Prefix: this.#prefix + prefix, ...start })) {
      const files = Contents.map(({ Key = "", Size = 0 }) => ({
        name: Key.slice(this.#prefix.length),
        bytes: Size,
      }));
      // Some tools create an empty object to represent a directory.
      yield files.filter(({ name }) => name !== "" && !name.endsWith("/")).sort(byName);
    }
  }

  async directories(): Promise<readonly string[]> {
    const found = new Set<string>();
    for await (const page of this.#pages({ Prefix: this.#prefix, Delimiter: "/" })) {
      // A server that ignores the delimiter returns every key instead of common prefixes.
      const keys = [
        ...(page.CommonPrefixes ?? []).map(({ Prefix }) => Prefix),
        ...(page.Contents ?? []).map(({ Key }) => Key),
      ];
      for (const key of keys) {
        const end = key?.indexOf("/", this.#prefix.length) ?? -1;
        if (end > this.#prefix.length) found.add(key!.slice(this.#prefix.length, end));
      }
    }
    return [...found].sort();
  }

  async *#pages(query: {
    readonly Prefix: string;
    readonly Delimiter?: string;
    readonly StartAfter?: string;
  }) {
    try {
      yield* listPages(this.#client, { Bucket: this.#bucket, ...query });
    } catch (error) {
      throw this.#error("list files", error);
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    try {
      yield* download(this.#client, this.#key(name));
    } catch (error) {
      throw this.#error(`read ${name}`, error);
    }
  }

  async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
    wait?: OutageWait,
  ): Promise<void> {
    // Errors of `content` are not the target's and propagate unchanged.
    let contentError: unknown;
    const watched = async function* (): AsyncGenerator<Uint8Array> {
      try {
        yield* checkedContent(content, totalBytes, signal);
      } catch (error) {
        contentError = error;
        throw error;
      }
    };
    const control = { signal, wait: wait && redacting(this.#secrets, wait) };
    try {
      await new Upload(this.#client, this.#features, this.#key(name), control).send(watched(), totalBytes);
    } catch (error) {
      signal?.throwIfAborted();
      if (error === contentError) throw error;
      if (error instanceof KeyTakenError) throw new NameTakenError(this.location, name);
      throw this.#error(`write ${name}`, error);
    }
  }

  async remove(name: string): Promise<void> {
    const response = await this.#tryTo(`remove ${name}`, () =>
      this.#client.send(new DeleteObjectCommand(this.#key(name))).catch((error: unknown) => {
        // Amazon S3 responds 204 for a missing key; Google Cloud Storage responds 404.
        if (codeOf(error) !== "NoSuchKey") throw error;
        return undefined;
      }),
    );
    if (response?.DeleteMarker) await this.#hiddenVersions?.reportIfDue();
  }

  async has(name: string): Promise<boolean> {
    return (await this.#tryTo(`look up ${name}`, () => head(this.#client, this.#key(name)))) !== undefined;
  }

  /**
   * Aborts only uploads of backup files directly below the prefix: other applications and clusters may share
   * the bucket.
   */
  async removeUnfinished(olderThanMs: number): Promise<void> {
    const Bucket = this.#bucket;
    const visited = new Set<string>();
    const firstListedMs = new Map<string | undefined, number>();
    let markers = {};
    while (!visited.has(JSON.stringify(markers))) {
      visited.add(JSON.stringify(markers));
      const command = new ListMultipartUploadsCommand({ Bucket, Prefix: this.#prefix, ...markers });
      const page = await this.#tryTo("list multipart uploads", () => this.#client.send(command));
      for (const { Key = "", UploadId, Initiated } of page.Uploads ?? []) {
        const isOwn = Key.startsWith(this.#prefix) && parseName(Key.slice(this.#prefix.length)) !== undefined;
        if (!isOwn) continue;
        const createdMs = Initiated?.getTime() ?? this.#firstListedMs.get(UploadId) ?? Date.now();
        firstListedMs.set(UploadId, createdMs);
        if (Date.now() - createdMs <= olderThanMs) continue;
        await this.#tryTo(`abort the multipart upload of ${Key}`, () =>
          this.#client
            .send(new AbortMultipartUploadCommand({ Bucket, Key, UploadId }))
            .catch((error: unknown) => {
              // It was completed or aborted meanwhile.
              if (statusOf(error) !== 404) throw error;
            }),
        );
      }
      if (!page.IsTruncated) {
        this.#firstListedMs = firstListedMs;
        return;
      }
      markers = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
    }
    const error = new BadResponseError("the listing may be incomplete: the markers do not advance");
    throw this.#error("list multipart uploads", error);
  }

  #key(name: string): ObjectKey {
    return { Bucket: this.#bucket, Key: this.#prefix + name };
  }

  async #tryTo<T>(action: string, run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (error) {
      throw this.#error(action, error);
    }
  }

  /** The SDK's error is not kept as the cause: it references the signed request and the raw response. */
  #error(action: string, error: unknown): BackupTargetError {
    const code = codeOf(error);
    const isArchived = code === "InvalidObjectState";
    const reason = this.#secrets.redact(reasonOf(error));
    const hint = isArchived
      ? "the object is archived and must be restored from its storage class first; "
      : "";
    return new BackupTargetError(`${this.location}: could not ${action}: ${hint}${reason}`, {
      isMissing: code === "NoSuchKey" || code === "NotFound",
      isArchived,
      isMisconfigured: code === "NoSuchBucket" || statusOf(error) === 401 || statusOf(error) === 403,
      isOutage: isOutage(error),
    });
  }
}
