/** Backups in a bucket of S3, or of a server that speaks like it. */
import {
  AbortMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  type S3Client,
  S3ServiceException,
} from "@aws-sdk/client-s3";
import {
  type BackupContent,
  type BackupTarget,
  checkedContent,
  type ListedFile,
  NameTakenError,
} from "../target.ts";
import { s3Error, statusOf } from "./s3-error.ts";
import { KeyTakenError, type ObjectKey, Upload } from "./upload.ts";

export interface S3Place {
  readonly client: S3Client;
  readonly bucket: string;
  /** Before each name; empty, or with a slash at its end. */
  readonly prefix: string;
  /** What it is called in messages. */
  readonly place: string;
}

/** So often a file is read on from where the connection broke, if not a byte comes in between. */
const readAttempts = 5;

export class S3Target implements BackupTarget {
  readonly place: string;
  readonly #client: S3Client;
  readonly #bucket: string;
  readonly #prefix: string;

  constructor({ client, bucket, prefix, place }: S3Place) {
    this.place = place;
    this.#client = client;
    this.#bucket = bucket;
    this.#prefix = prefix;
  }

  async list(prefix = ""): Promise<readonly ListedFile[]> {
    const files: ListedFile[] = [];
    for await (const page of this.scan(prefix)) files.push(...page);
    return files;
  }

  async *scan(prefix: string): AsyncGenerator<readonly ListedFile[], void, undefined> {
    for await (const { Contents = [] } of this.#pages({ Prefix: this.#prefix + prefix })) {
      const files = Contents.map(({ Key = "", Size = 0 }) => ({
        name: Key.slice(this.#prefix.length),
        bytes: Size,
      }));
      // Some tools create an empty object to represent a directory.
      yield files.filter(({ name }) => name !== "" && !name.endsWith("/"));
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

  async *#pages(query: { Prefix: string; Delimiter?: string }) {
    for (let next: { ContinuationToken?: string } | undefined = {}; next !== undefined; ) {
      const command: ListObjectsV2Command = new ListObjectsV2Command({
        Bucket: this.#bucket,
        ...query,
        ...next,
      });
      const page = await this.#tryTo("list files", () => this.#client.send(command));
      yield page;
      next = page.NextContinuationToken ? { ContinuationToken: page.NextContinuationToken } : undefined;
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const key = this.#key(name);
    let at = 0;
    let totalBytes: number | undefined;
    for (let attempt = 1; at !== totalBytes; attempt++) {
      try {
        const range = at === 0 ? {} : { Range: `bytes=${at}-` };
        const { Body, ContentLength = 0 } = await this.#client.send(
          new GetObjectCommand({ ...key, ...range }),
        );
        totalBytes = at + ContentLength;
        for await (const piece of Body as AsyncIterable<Uint8Array>) {
          at += piece.length;
          attempt = 0;
          yield piece;
        }
        if (at < totalBytes) throw new Error(`the connection ended after ${at} of ${totalBytes} bytes`);
      } catch (error) {
        // The client has tried again already where the server itself had refused.
        if (attempt >= readAttempts || error instanceof S3ServiceException) {
          throw s3Error(this.place, `read ${name}`, error);
        }
      }
    }
  }

  async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
  ): Promise<void> {
    // What the content throws is not the server's fault and comes out as it is.
    let contentError: unknown;
    const watched = async function* (): AsyncGenerator<Uint8Array> {
      try {
        yield* checkedContent(content, totalBytes, signal);
      } catch (error) {
        contentError = error;
        throw error;
      }
    };
    try {
      await new Upload(this.#client, this.#key(name), signal).send(watched(), totalBytes);
    } catch (error) {
      signal?.throwIfAborted();
      if (error === contentError) throw error;
      if (error instanceof KeyTakenError) throw new NameTakenError(this.place, name);
      throw s3Error(this.place, `write ${name}`, error);
    }
  }

  async remove(name: string): Promise<void> {
    await this.#tryTo(`remove ${name}`, () => this.#client.send(new DeleteObjectCommand(this.#key(name))));
  }

  async has(name: string): Promise<boolean> {
    return this.#tryTo(`look for ${name}`, async () => {
      try {
        await this.#client.send(new HeadObjectCommand(this.#key(name)));
        return true;
      } catch (error) {
        if (statusOf(error) !== 404) throw error;
        return false;
      }
    });
  }

  async removeUnfinished(olderThanMs: number): Promise<void> {
    const where = { Bucket: this.#bucket, Prefix: this.#prefix };
    // One page has a thousand, and the next call takes what is left.
    const { Uploads = [] } = await this.#tryTo("list unfinished files", () =>
      this.#client.send(new ListMultipartUploadsCommand(where)),
    );
    for (const { Key, UploadId, Initiated } of Uploads) {
      if (Initiated === undefined || Date.now() - Initiated.getTime() <= olderThanMs) continue;
      const command = new AbortMultipartUploadCommand({ Bucket: this.#bucket, Key, UploadId });
      await this.#tryTo(`remove the unfinished ${Key}`, async () => {
        try {
          await this.#client.send(command);
        } catch (error) {
          // Finished or removed meanwhile.
          if (statusOf(error) !== 404) throw error;
        }
      });
    }
  }

  #key(name: string): ObjectKey {
    return { Bucket: this.#bucket, Key: this.#prefix + name };
  }

  async #tryTo<T>(action: string, run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (error) {
      throw s3Error(this.place, action, error);
    }
  }
}
