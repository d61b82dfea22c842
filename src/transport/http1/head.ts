/**
 * Parses and writes HTTP/1.1 message heads. Parsing is strict (RFC 9112), because any leniency lets two
 * parties interpret a message differently.
 */
import { Buffer } from "node:buffer";
import { HeaderMap, type HttpHeaders } from "../http.ts";

export interface ParserLimits {
  /** Maximum size of the start line plus headers, and of all trailers together. */
  readonly headBytes: number;
  readonly headers: number;
  /** Maximum length of a chunk size line, including extensions. */
  readonly chunkLineBytes: number;
}

/** The other side violated HTTP/1.1 or exceeded a limit. */
export class HttpError extends Error {
  /** The status with which a server responds. */
  readonly status: 400 | 431;

  constructor(message: string, status: 400 | 431 = 400) {
    super(message);
    this.status = status;
    this.name = "HttpError";
  }
}

export interface RequestHead {
  readonly method: string;
  /** The target's path, without the query. */
  readonly path: string;
  readonly target: string;
  readonly isHttp10: boolean;
  readonly headers: HttpHeaders;
  readonly keepAlive: boolean;
  readonly body: BodyKind;
}

export interface ResponseHead {
  readonly status: number;
  readonly headers: HttpHeaders;
  readonly keepAlive: boolean;
  readonly body: BodyKind;
}

/** The approximate memory of a parsed request head. */
export function headBytesOf({ target, headers }: RequestHead): number {
  let bytes = 2 * target.length;
  for (const [name, value] of headers) bytes += name.length + value.length + 96;
  return bytes;
}

/** The body length in bytes (0 for none), `chunked` (-1), or `untilClose` (-2). */
export type BodyKind = number;
export const chunked = -1;
export const untilClose = -2;

const requestLine = /^([A-Z]{1,16}) (\S+) HTTP\/1\.([01])$/;
const statusLine = /^HTTP\/1\.([01]) ([1-5]\d\d)(?: [^\r\n]*)?$/;
const token = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;

/**
 * Common header names as clients write them, mapped to lower case. Looking one up is cheaper than validating
 * it.
 */
const commonNames: ReadonlyMap<string, string> = new Map(
  [
    "Host",
    "User-Agent",
    "Content-Length",
    "Content-Type",
    "Accept",
    "Accept-Encoding",
    "Authorization",
    "Connection",
  ].flatMap((name) => {
    const lowerCase = name.toLowerCase();
    return [
      [name, lowerCase],
      [lowerCase, lowerCase],
    ];
  }),
);

/** `lines` are the lines of the head, without line terminators or other control characters. */
export function parseRequestHead(lines: readonly string[], limits: ParserLimits): RequestHead {
  const match = requestLine.exec(lines[0] ?? "");
  if (match === null) throw new HttpError("malformed request line");
  const target = match[2]!;
  // The absolute form, "http://host/path", is equivalent.
  const origin = target[0] === "/" ? null : /^https?:\/\/[^/]*(\/.*)?$/.exec(target);
  const path = (origin ? (origin[1] ?? "/") : target).replace(/[?#].*$/s, "");
  const headers = parseHeaders(lines, 1, limits);
  const body = framing(headers) ?? 0;
  const isHttp10 = match[3] === "0";
  // An HTTP/1.0 intermediary would not have understood the framing (RFC 9112, 6.1).
  if (isHttp10 && body === chunked) throw new HttpError("Transfer-Encoding in an HTTP/1.0 request");
  const keepAlive = keepsAlive(match[3]!, headers);
  return { method: match[1]!, path, target, isHttp10, headers, keepAlive, body };
}

export function parseResponseHead(lines: readonly string[], limits: ParserLimits): ResponseHead {
  const match = statusLine.exec(lines[0] ?? "");
  if (match === null) throw new HttpError("malformed status line");
  const status = Number(match[2]);
  const headers = parseHeaders(lines, 1, limits);
  const without = status < 200 || status === 204 || status === 304;
  const body = without ? 0 : (framing(headers) ?? untilClose);
  const keepAlive = body !== untilClose && keepsAlive(match[1]!, headers);
  return { status, headers, keepAlive, body };
}

export function parseHeaders(lines: readonly string[], first: number, limits: ParserLimits): HttpHeaders {
  if (lines.length - first > limits.headers) throw new HttpError("too many headers", 431);
  const headers = new HeaderMap();
  for (let i = first; i < lines.length; i++) {
    const line = lines[i]!;
    const colon = line.indexOf(":");
    const written = line.slice(0, Math.max(0, colon));
    const name = commonNames.get(written) ?? (token.test(written) ? written.toLowerCase() : undefined);
    if (name === undefined) throw new HttpError("malformed header");
    const isUnique = name === "content-length" || name === "transfer-encoding" || name === "host";
    if (isUnique && headers.has(name)) throw new HttpError(`duplicate ${name} header`);
    headers.append(name, trimWhitespace(line, colon + 1));
  }
  return headers;
}

/**
 * Returns `text` from `start`, trimmed. Avoids a regular expression, because matching trailing whitespace
 * takes quadratic time on a head full of spaces.
 */
function trimWhitespace(text: string, start: number): string {
  let end = text.length;
  while (start < end && isSpace(text.charCodeAt(start))) start++;
  while (end > start && isSpace(text.charCodeAt(end - 1))) end--;
  return text.slice(start, end);
}

const isSpace = (code: number): boolean => code === 0x20 || code === 0x09;

/** The body length that the headers declare; undefined if they declare none. */
function framing(headers: HttpHeaders): BodyKind | undefined {
  const encoding = headers.get("transfer-encoding");
  const length = headers.get("content-length");
  if (encoding !== undefined) {
    if (length !== undefined) throw new HttpError("both Transfer-Encoding and Content-Length are set");
    if (encoding.toLowerCase() !== "chunked") throw new HttpError(`unsupported transfer coding ${encoding}`);
    return chunked;
  }
  if (length === undefined) return undefined;
  if (!/^\d{1,15}$/.test(length)) throw new HttpError("malformed content-length");
  return Number(length);
}

function keepsAlive(minor: string, headers: HttpHeaders): boolean {
  const options = headers.get("connection");
  return minor !== "0" && (options === undefined || !/(?:^|,)\s*close\s*(?:,|$)/i.test(options));
}

/**
 * Serializes a head. Values must not contain line breaks; etclite sends only IDs, versions and URLs, which
 * were validated on input.
 */
export function writeHead(startLine: string, headers: Readonly<Record<string, string>>): Buffer {
  let text = `${startLine}\r\n`;
  for (const [name, value] of Object.entries(headers)) {
    if (/[\r\n]/.test(value)) throw new HttpError(`line break in header ${name}`);
    text += `${name}: ${value}\r\n`;
  }
  return Buffer.from(`${text}\r\n`, "latin1");
}

const reasons: Readonly<Record<number, string>> = {
  100: "Continue",
  200: "OK",
  201: "Created",
  204: "No Content",
  302: "Found",
  304: "Not Modified",
  307: "Temporary Redirect",
  308: "Permanent Redirect",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  409: "Conflict",
  410: "Gone",
  412: "Precondition Failed",
  413: "Request Entity Too Large",
  415: "Unsupported Media Type",
  417: "Expectation Failed",
  421: "Misdirected Request",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  504: "Gateway Timeout",
};

export function reasonOf(status: number): string {
  return reasons[status] ?? `status code ${status}`;
}
