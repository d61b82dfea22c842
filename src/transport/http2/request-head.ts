import { ErrorCode, StreamError } from "./protocol.ts";

/** The parsed contents of a request's header list. */
export interface RequestHeadOptions {
  readonly method: string;
  readonly path: string;
  readonly scheme: string;
  /** `:authority`, or undefined if absent. */
  readonly authority: string | undefined;
  /** -1 if there is no content-length header. */
  readonly contentLength: number;
  readonly contentType: string | undefined;
  /** The regular (non-pseudo) fields, as alternating names and values. */
  readonly fields: readonly string[];
  /** Number of strings that the pseudo-headers occupied in the original list. */
  readonly pseudoLength: number;
  /** The approximate memory of the decoded list. */
  readonly sizeBytes: number;
}

/**
 * A validated request header list (RFC 9113, 8.2 and 8.3). Many requests may share one, so it must not be
 * modified.
 */
export class RequestHead implements RequestHeadOptions {
  readonly method: string;
  readonly path: string;
  readonly scheme: string;
  readonly authority: string | undefined;
  readonly contentLength: number;
  readonly contentType: string | undefined;
  readonly fields: readonly string[];
  readonly pseudoLength: number;
  readonly sizeBytes: number;
  /** The application's cached routing result, so that a repeated head needs no further work. */
  plan: unknown = undefined;
  /** An earlier head that is identical except for its `grpc-timeout`. */
  basis: RequestHead | undefined = undefined;

  constructor(options: RequestHeadOptions) {
    this.method = options.method;
    this.path = options.path;
    this.scheme = options.scheme;
    this.authority = options.authority;
    this.contentLength = options.contentLength;
    this.contentType = options.contentType;
    this.fields = options.fields;
    this.pseudoLength = options.pseudoLength;
    this.sizeBytes = options.sizeBytes;
  }

  /** Returns a copy with different regular fields, which may differ only in `grpc-timeout`. */
  withFields(fields: readonly string[]): RequestHead {
    const { method, path, scheme, authority, contentLength, contentType, pseudoLength, sizeBytes } = this;
    const parts = {
      method,
      path,
      scheme,
      authority,
      contentLength,
      contentType,
      pseudoLength,
      sizeBytes,
      fields,
    };
    const head = new RequestHead(parts);
    head.basis = this;
    return head;
  }
}

const stringOverheadBytes = 32;

/** A larger head is not kept for later requests, which bounds the memory of an idle connection. */
export const rememberedHeadBytesMax = 3 * 1024;

/** Connection-specific HTTP/1.1 headers, which HTTP/2 forbids (RFC 9113, 8.2.2). */
const connectionFields: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

const pseudoFields: ReadonlySet<string> = new Set([":method", ":scheme", ":path", ":authority"]);

/**
 * Validates and parses the header list of a request.
 * @throws StreamError if the request is malformed (RFC 9113, 8.1.1).
 */
export function parseRequestHead(streamId: number, fields: readonly string[]): RequestHead {
  const pseudo = new Map<string, string>();
  let at = 0;
  for (; at < fields.length && fields[at]!.charCodeAt(0) === 0x3a; at += 2) {
    const name = fields[at]!;
    if (!pseudoFields.has(name)) throw malformed(streamId, `pseudo-header ${name} in a request`);
    if (pseudo.has(name)) throw malformed(streamId, `${name} more than once`);
    checkValue(streamId, name, fields[at + 1]!);
    pseudo.set(name, fields[at + 1]!);
  }

  const regular = fields.slice(at);
  const { contentLength, contentType } = checkRegularFields(streamId, regular);

  const method = pseudo.get(":method");
  const scheme = pseudo.get(":scheme");
  const path = pseudo.get(":path");
  if (method === undefined || method === "") throw malformed(streamId, "no :method");
  if (method === "CONNECT") throw malformed(streamId, "CONNECT is not supported");
  if (scheme === undefined || scheme === "") throw malformed(streamId, "no :scheme");
  if (path === undefined || path === "") throw malformed(streamId, "no :path");

  const authority = pseudo.get(":authority");
  const parts = { method, path, scheme, authority, contentLength, contentType };
  const sizeBytes = fields.reduce((sum, { length }) => sum + length + stringOverheadBytes, 0);
  return new RequestHead({ ...parts, fields: regular, pseudoLength: at, sizeBytes });
}

/** Validates trailers, which must not contain pseudo-headers (RFC 9113, 8.1). */
export function checkTrailers(streamId: number, fields: readonly string[]): void {
  checkRegularFields(streamId, fields);
}

function checkRegularFields(
  streamId: number,
  fields: readonly string[],
): { contentLength: number; contentType: string | undefined } {
  let contentLength = -1;
  let contentType: string | undefined;
  for (let at = 0; at < fields.length; at += 2) {
    const name = fields[at]!;
    const value = fields[at + 1]!;
    checkName(streamId, name);
    checkValue(streamId, name, value);

    if (name === "content-length") {
      contentLength = parseContentLength(streamId, value, contentLength);
    } else if (name === "content-type") {
      contentType = value;
    } else if (name === "te") {
      if (value !== "trailers") throw malformed(streamId, "te other than trailers");
    } else if (connectionFields.has(name)) {
      throw malformed(streamId, `connection-specific field ${name}`);
    }
  }
  return { contentLength, contentType };
}

/**
 * The field may be repeated only with the same value. `earlier` is that value, or -1 for the first
 * occurrence.
 */
function parseContentLength(streamId: number, value: string, earlier: number): number {
  if (!/^\d{1,15}$/.test(value)) throw malformed(streamId, "bad content-length");

  const length = Number(value);
  if (earlier >= 0 && earlier !== length) throw malformed(streamId, "two content-lengths");
  return length;
}

/**
 * Lookup table of the bytes allowed in a field name: the token characters of RFC 9110, excluding upper case
 * (RFC 9113, section 8.2.1).
 */
const isNameCharacter = new Uint8Array(256);
for (const character of "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyz") {
  isNameCharacter[character.charCodeAt(0)] = 1;
}

function checkName(streamId: number, name: string): void {
  if (name.length === 0) throw malformed(streamId, "empty field name");
  for (let at = 0; at < name.length; at++) {
    if (isNameCharacter[name.charCodeAt(at)] !== 1) {
      throw malformed(streamId, name.startsWith(":") ? "misplaced pseudo-header" : "bad field name");
    }
  }
}

/**
 * Rejects NUL, CR and LF (RFC 9113, 8.2.1). Leading and trailing whitespace is harmless and accepted, as in
 * Go's server.
 */
function checkValue(streamId: number, name: string, value: string): void {
  if (value.includes("\0") || value.includes("\n") || value.includes("\r"))
    throw malformed(streamId, `bad value of ${name}`);
}

function malformed(streamId: number, what: string): StreamError {
  return new StreamError(streamId, ErrorCode.protocolError, `malformed request: ${what}`);
}
