/** An in-memory S3 server with the operations that backups use, and with fault injection. */
import { createHash } from "node:crypto";
import http, { type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from "node:http";
import https from "node:https";
import type { AddressInfo } from "node:net";

interface StoredObject {
  readonly bytes: Buffer;
  readonly uploadId: string | undefined;
}

interface Multipart {
  readonly key: string;
  readonly uploadId: string | undefined;
  readonly beginMs: number;
  readonly parts: Map<number, Buffer>;
}

export interface S3Request {
  readonly method: string;
  /** Without the bucket. */
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** A header whose value is undefined is omitted. Content-Length is added by default. */
export interface S3Response {
  readonly status: number;
  readonly headers?: Record<string, string | undefined>;
  readonly body?: string | Buffer;
}

/**
 * - "lose response": the request is executed, then the connection is closed.
 * - "half a response": the connection is closed in the middle of the body.
 * - "corrupt": one bit of the body changes after its digests were verified.
 * - A response is sent without executing the request; a function rewrites the regular response.
 */
export type S3Fault =
  "lose response" | "half a response" | "corrupt" | S3Response | ((response: S3Response) => S3Response);

/** One provider's departure from the plain API. See providers.ts. It may also change the request. */
export type S3Quirk = (request: S3Request, s3: SmallS3) => S3Fault | undefined;

export const errorResponse = (status: number, code: string, message = code): S3Response => ({
  status,
  body: `<Error><Code>${code}</Code><Message>${message}</Message></Error>`,
});

const idHeader = "x-amz-meta-etclite-upload";
const entriesPerPage = 3;
const partBytesMin = 5 * 1024 * 1024;

export class SmallS3 {
  readonly bucket = "backups";
  readonly objects = new Map<string, StoredObject>();
  readonly multiparts = new Map<string, Multipart>();
  /** The only access key ID that is accepted. Signatures are not verified. */
  accessKeyId = "testkey";
  /** Called for each request that has no fault. The first result applies. */
  quirks: readonly S3Quirk[] = [];
  /** Called for each request. */
  fault: (request: S3Request) => S3Fault | undefined = () => undefined;
  #uploads = 0;
  readonly #server: http.Server;

  constructor(tls?: { readonly cert: string; readonly key: string }) {
    const listener = (request: IncomingMessage, response: ServerResponse): void => {
      this.#serve(request, response).catch((error) => response.destroy(error));
    };
    this.#server =
      tls === undefined
        ? http.createServer(listener)
        : https.createServer({ cert: tls.cert, key: tls.key }, listener);
  }

  async start(): Promise<void> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** The variables with which a client uses this server, if it has no TLS. */
  get variables(): Record<string, string> {
    return {
      AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${this.port}`,
      AWS_ACCESS_KEY_ID: this.accessKeyId,
      AWS_SECRET_ACCESS_KEY: "testsecret",
      AWS_REGION: "us-east-1",
      AWS_EC2_METADATA_DISABLED: "true",
    };
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const chunks: Buffer[] = [];
    for await (const chunk of incoming) chunks.push(chunk);
    const { method = "", headers } = incoming;
    const url = new URL(incoming.url!, "http://s3");
    const virtualBucket = headers.host?.startsWith(`${this.bucket}.`) ? `/${this.bucket}` : "";
    const [, bucket, ...path] = (virtualBucket + decodeURIComponent(url.pathname)).split("/");
    const request = {
      method,
      key: path.join("/"),
      query: url.searchParams,
      headers,
      body: Buffer.concat(chunks),
    };
    const fault = this.fault(request) ?? this.#quirkOf(request);
    const rejection = typeof fault === "object" ? fault : this.#validate(request, bucket);
    if (fault === "corrupt") request.body[0]! ^= 1;
    const regular = rejection ?? this.#execute(request);
    if (fault === "lose response") return void response.destroy();
    const { status, headers: extra, body = "" } = typeof fault === "function" ? fault(regular) : regular;
    const all = Object.entries({ "content-length": String(Buffer.byteLength(body)), ...extra });
    response.writeHead(status, Object.fromEntries(all.filter(([, value]) => value !== undefined)));
    if (fault !== "half a response") return void response.end(method === "HEAD" ? undefined : body);
    response.write(body.slice(0, body.length / 2), () => response.destroy());
  }

  #quirkOf(request: S3Request): S3Fault | undefined {
    for (const quirk of this.quirks) {
      const fault = quirk(request, this);
      if (fault !== undefined) return fault;
    }
    return undefined;
  }

  #validate({ headers, body }: S3Request, bucket: string | undefined): S3Response | undefined {
    const signature = /^AWS4-HMAC-SHA256 Credential=(\w+)\/.*Signature=[0-9a-f]{64}$/;
    if (signature.exec(headers.authorization ?? "")?.[1] !== this.accessKeyId) {
      return errorResponse(403, "AccessDenied");
    }
    if (headers["x-amz-content-sha256"] !== createHash("sha256").update(body).digest("hex")) {
      return errorResponse(400, "XAmzContentSHA256Mismatch");
    }
    const md5 = headers["content-md5"];
    if (md5 !== undefined && md5 !== createHash("md5").update(body).digest("base64")) {
      return errorResponse(400, "BadDigest");
    }
    return bucket === this.bucket ? undefined : errorResponse(404, "NoSuchBucket");
  }

  #execute(request: S3Request): S3Response {
    const { method, key, query, headers, body } = request;
    if (query.has("lifecycle")) return errorResponse(404, "NoSuchLifecycleConfiguration");
    if (key === "") return query.has("uploads") ? this.#listUploads(query) : this.#listObjects(query);
    const uploadId = headers[idHeader] as string | undefined;
    if (query.has("uploads")) {
      const id = String(++this.#uploads);
      this.multiparts.set(id, { key, uploadId, beginMs: Date.now(), parts: new Map() });
      return { status: 200, body: `<R><UploadId>${id}</UploadId></R>` };
    }
    if (query.has("uploadId")) return this.#multipart(request);
    if (method === "PUT") return this.#store(key, { bytes: body, uploadId }, headers);
    if (method === "DELETE") {
      this.objects.delete(key);
      return { status: 204 };
    }
    const object = this.objects.get(key);
    if (object === undefined) return errorResponse(404, "NoSuchKey");
    const { length } = object.bytes;
    const first = Number(/^bytes=(\d+)-$/.exec(headers.range ?? "")?.[1] ?? 0);
    const range = first > 0 ? `bytes ${first}-${length - 1}/${length}` : undefined;
    return {
      status: first > 0 ? 206 : 200,
      headers: { [idHeader]: object.uploadId, etag: etagOf(object.bytes), "content-range": range },
      body: object.bytes.subarray(first),
    };
  }

  #store(key: string, object: StoredObject, headers: IncomingHttpHeaders): S3Response {
    if (headers["if-none-match"] === "*" && this.objects.has(key)) {
      return errorResponse(412, "PreconditionFailed");
    }
    if (headers["if-match"] !== undefined) {
      const current = this.objects.get(key);
      if (current === undefined) return errorResponse(404, "NoSuchKey");
      if (etagOf(current.bytes) !== headers["if-match"]) return errorResponse(412, "PreconditionFailed");
    }
    this.objects.set(key, object);
    return { status: 200, headers: { etag: etagOf(object.bytes) }, body: "<R/>" };
  }

  #multipart({ method, query, headers, body }: S3Request): S3Response {
    const id = query.get("uploadId")!;
    const upload = this.multiparts.get(id);
    if (upload === undefined) return errorResponse(404, "NoSuchUpload");
    if (method === "PUT") {
      upload.parts.set(Number(query.get("partNumber")), body);
      const checksum = headers["x-amz-checksum-crc32"] as string | undefined;
      return { status: 200, headers: { etag: etagOf(body), "x-amz-checksum-crc32": checksum } };
    }
    if (method === "DELETE") {
      this.multiparts.delete(id);
      return { status: 204 };
    }
    // Like Amazon S3 for an upload that was created without a checksum algorithm.
    if (body.includes("<Checksum")) return errorResponse(400, "InvalidPart");
    const listed = [...body.toString().matchAll(/<ETag>(.*?)<\/ETag>.*?<PartNumber>(\d+)<\/PartNumber>/gs)];
    const parts = listed.map(([, etag, number]) => {
      const part = upload.parts.get(Number(number));
      return part !== undefined && etag!.replaceAll("&quot;", '"') === etagOf(part) ? part : undefined;
    });
    if (parts.length === 0 || parts.includes(undefined)) return errorResponse(400, "InvalidPart");
    if (parts.slice(0, -1).some((part) => part!.length < partBytesMin)) {
      return errorResponse(400, "EntityTooSmall");
    }
    const bytes = Buffer.concat(parts as Buffer[]);
    const response = this.#store(upload.key, { bytes, uploadId: upload.uploadId }, headers);
    if (response.status === 200) this.multiparts.delete(id);
    return response;
  }

  #listObjects(query: URLSearchParams): S3Response {
    const after = query.get("continuation-token") ?? query.get("start-after") ?? "";
    const prefix = query.get("prefix") ?? "";
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > after).sort();
    return page(keys, "NextContinuationToken", (key) => {
      return `<Contents><Key>${key}</Key><Size>${this.objects.get(key)!.bytes.length}</Size></Contents>`;
    });
  }

  /** Pages by upload ID only. */
  #listUploads(query: URLSearchParams): S3Response {
    const after = query.get("upload-id-marker") ?? "";
    const prefix = query.get("prefix") ?? "";
    const ids = [...this.multiparts].flatMap(([id, { key }]) =>
      key.startsWith(prefix) && id > after ? id : [],
    );
    return page(ids.sort(), "NextUploadIdMarker", (id) => {
      const { key, beginMs } = this.multiparts.get(id)!;
      const initiated = new Date(beginMs).toISOString();
      return `<Upload><Key>${key}</Key><UploadId>${id}</UploadId><Initiated>${initiated}</Initiated></Upload>`;
    });
  }
}

function page(entries: readonly string[], marker: string, format: (entry: string) => string): S3Response {
  const listed = entries.slice(0, entriesPerPage);
  const isTruncated = entries.length > listed.length;
  const next = isTruncated ? `<${marker}>${listed.at(-1)}</${marker}>` : "";
  return {
    status: 200,
    body: `<R><IsTruncated>${isTruncated}</IsTruncated>${next}${listed.map(format).join("")}</R>`,
  };
}

const etagOf = (bytes: Buffer): string => `"${createHash("md5").update(bytes).digest("hex")}"`;
