/** The ways in which hosted providers differ from a plain S3 server, as quirks of `SmallS3`. */
import { errorResponse, type S3Quirk, type S3Request } from "./small-s3.ts";

const isWrite = ({ method, query }: S3Request): boolean => method === "PUT" && !query.has("uploadId");

/** Amazon S3 asks a client to wait: the first `count` requests for each key that match get a 503. */
export function slowDown(count: number, matches: (request: S3Request) => boolean = () => true): S3Quirk {
  const counts = new Map<string, number>();
  return (request) => {
    const seen = counts.get(request.key) ?? 0;
    if (seen >= count || !matches(request)) return undefined;

    counts.set(request.key, seen + 1);
    return errorResponse(503, "SlowDown", "too many requests");
  };
}

/** SSE-KMS without `kms:Decrypt`: listings and HEAD work, but the content of matching keys is denied. */
export function deniedReads(keys: RegExp): S3Quirk {
  return ({ method, key }) =>
    method === "GET" && keys.test(key)
      ? errorResponse(403, "AccessDenied", "not allowed to decrypt")
      : undefined;
}

/** A default retention of Object Lock makes Amazon S3 require a digest with each body. */
export const requiredDigests: S3Quirk = ({ method, headers }) => {
  const hasDigest = "content-md5" in headers || "x-amz-sdk-checksum-algorithm" in headers;
  return method === "PUT" && !hasDigest
    ? errorResponse(400, "InvalidRequest", "a digest is required")
    : undefined;
};

/**
 * A versioned bucket, such as any of Backblaze B2's. A deletion without a version only hides the object.
 * @param hidden Receives the keys of the objects that are hidden and not erased.
 */
export function versioning(hidden = new Set<string>()): S3Quirk {
  return ({ method, key, query }, s3) => {
    if (method !== "DELETE" || query.has("uploadId")) return undefined;
    if (query.has("versionId")) {
      hidden.delete(key);
      return undefined;
    }

    if (s3.objects.has(key)) hidden.add(key);
    return (response) => ({
      ...response,
      headers: { "x-amz-delete-marker": "true", "x-amz-version-id": "2" },
    });
  };
}

/**
 * Cloudflare R2 accepts one write per second to a key. Its documentation does not say whether a write whose
 * condition fails counts, so here it does.
 */
export function writeRateLimit(nowMs: () => number): S3Quirk {
  const writtenMs = new Map<string, number>();
  return (request) => {
    if (!isWrite(request)) return undefined;

    const sinceMs = nowMs() - (writtenMs.get(request.key) ?? Number.NEGATIVE_INFINITY);
    if (sinceMs < 1000) return errorResponse(429, "TooManyRequests", "too many writes to this key");
    writtenMs.set(request.key, nowMs());
    return undefined;
  };
}

/** Cloudflare R2 rejects an ETag without quotes. */
export const onlyQuotedEtags: S3Quirk = ({ headers }) =>
  headers["if-match"]?.startsWith('"') === false ? errorResponse(400, "InvalidArgument") : undefined;

/** Some Ceph gateways, and DigitalOcean Spaces, send a quoted ETag but match it only without the quotes. */
export const onlyBareEtags: S3Quirk = ({ headers }) => {
  if (headers["if-match"] !== undefined) headers["if-match"] = `"${headers["if-match"]}"`;
  return undefined;
};

/** Creates the quirks of each provider. `nowMs` is the clock of its rate limits. */
export const providers: Readonly<Record<string, (nowMs: () => number) => S3Quirk[]>> = {
  "Amazon S3 under load": () => [slowDown(2)],
  "Amazon S3 with Object Lock": () => [requiredDigests, versioning()],
  "Backblaze B2": () => [versioning()],
  "Cloudflare R2": (nowMs) => [onlyQuotedEtags, writeRateLimit(nowMs)],
  "Ceph and DigitalOcean Spaces": () => [onlyBareEtags],
};
