/** Classifies errors of the AWS SDK and converts them to messages without credentials. */
import { S3ServiceException } from "@aws-sdk/client-s3";
import { isThrottlingError } from "@smithy/core/retry";

/** The server keeps responding with an incomplete or inconsistent object or listing. */
export class BadResponseError extends Error {}

/** The HTTP status of an S3 error response. Undefined if there was no such response. */
export function statusOf(error: unknown): number | undefined {
  if (!(error instanceof Error)) return undefined;
  // The SDK throws a plain Error with metadata if the response body is not XML, as from a proxy.
  const status = (error as Partial<S3ServiceException>).$metadata?.httpStatusCode;
  return status !== undefined && status >= 300 ? status : undefined;
}

/** The error code of an S3 error response, such as `AccessDenied`. Empty for other errors. */
export const codeOf = (error: unknown): string => (error instanceof S3ServiceException ? error.name : "");

/** The server has rejected the request because of its rate: status 429, or a code such as `SlowDown`. */
export const isThrottled = (error: unknown): boolean =>
  statusOf(error) !== undefined && isThrottlingError(error as Parameters<typeof isThrottlingError>[0]);

/** No response, one from a gateway, or throttling. Status 500 may concern a single object, and never end. */
export function isOutage(error: unknown): boolean {
  if (error instanceof BadResponseError) return false;
  return isThrottled(error) || [undefined, 502, 503, 504].includes(statusOf(error));
}

/** Codes of status 400 that concern the payload, the credentials or the connection. */
const unrelatedToHeaders = /Digest|Mismatch|Token|Timeout|Incomplete|InvalidPart|EntityToo|Authorization|KMS/;

/**
 * Whether the server may have rejected a header that it does not implement. Providers do not agree on a code
 * for that.
 */
export function mayBeUnsupportedHeader(error: unknown): boolean {
  const status = statusOf(error);
  const code = codeOf(error);
  if (status === 501 || code === "NotImplemented") return true;
  return status === 400 && !isThrottled(error) && !unrelatedToHeaders.test(code);
}

export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);

  const status = statusOf(error);
  const code = codeOf(error);
  if (status !== undefined) {
    const hasDetail = code !== "" && error.message !== "" && error.message !== code;
    const detail = hasDetail ? `: ${error.message}` : "";
    return `the server responded ${status} ${code}${detail}`.trimEnd();
  }

  // On some runtimes an AggregateError has no message.
  if (error instanceof AggregateError && error.errors.length > 0) return reasonOf(error.errors[0]);
  return error.message.split("\n")[0] || error.name;
}

/** Enough for the proxy password and many generations of rotated credentials. */
const secretsMax = 64;
/** A shorter secret is redacted only as a complete word, so that it does not garble unrelated text. */
const unambiguousLength = 8;

/** The most recently used credentials. Servers and proxies quote request headers in their error messages. */
export class Secrets {
  readonly #values = new Set<string>();

  add(...values: readonly (string | undefined)[]): void {
    for (const value of values) {
      if (!value) continue;
      this.#values.delete(value);
      this.#values.add(value);
      if (this.#values.size > secretsMax) this.#values.delete(this.#values.values().next().value!);
    }
  }

  redact(text: string): string {
    const patterns = [...this.#values]
      .flatMap((value) => [value, encodeURIComponent(value)])
      .sort((a, b) => b.length - a.length)
      .map((value) => {
        const literal = value.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
        return value.length < unambiguousLength ? `(?<!\\w)${literal}(?!\\w)` : literal;
      });
    return text.replace(
      new RegExp([...patterns, "(?<=Signature=)[0-9a-f]{64}"].join("|"), "g"),
      "[redacted]",
    );
  }
}
