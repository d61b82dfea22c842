import type { Metadata } from "../grpc.ts";
import type { RequestHead } from "../http2/request-head.ts";

/** Headers that gRPC reserves for itself. As in grpc-go, they are not exposed as metadata. */
const reserved: ReadonlySet<string> = new Set([
  "content-type",
  "grpc-message-type",
  "grpc-encoding",
  "grpc-message",
  "grpc-status",
  "grpc-timeout",
  "te",
]);

const binarySuffix = "-bin";

/**
 * Returns the offset at which `value` stops being valid base64 (padded or unpadded), or -1 if it is valid.
 */
export function invalidBase64Offset(value: string): number {
  const body = value.length % 4 === 0 ? value.replace(/={1,2}$/, "") : value;
  const illegal = body.search(/[^A-Za-z0-9+/]/);
  if (illegal >= 0) return illegal;
  return body.length % 4 === 1 ? body.length - 1 : -1;
}

/**
 * Request metadata backed by the request's header list. Values of `-bin` headers are decoded to one character
 * per byte.
 */
export class HeaderMetadata implements Metadata {
  readonly isGrpc = true;
  readonly #head: RequestHead;

  constructor(head: RequestHead) {
    this.#head = head;
  }

  get(name: string): string | undefined {
    if (name === ":authority") return this.#head.authority;
    if (reserved.has(name)) return undefined;
    const { fields } = this.#head;
    for (let at = 0; at < fields.length; at += 2) {
      if (fields[at] === name) return decode(name, fields[at + 1]!);
    }
    return undefined;
  }

  *entries(): Iterable<readonly [string, string]> {
    const { authority, fields } = this.#head;
    if (authority !== undefined) yield [":authority", authority];
    for (let at = 0; at < fields.length; at += 2) {
      const name = fields[at]!;
      if (!reserved.has(name)) yield [name, decode(name, fields[at + 1]!)];
    }
  }
}

function decode(name: string, value: string): string {
  return name.endsWith(binarySuffix) ? Buffer.from(value, "base64").toString("latin1") : value;
}
