/** Converts the head of an HTTP/1.1 request to the form that fetch handlers use. */
import type { IncomingMessage } from "node:http";
import { parseTarget } from "./request-target.ts";

export interface Http1Head {
  readonly url: URL;
  readonly headers: Headers;
}

/**
 * The characters that Go's server accepts in a Host header (those of RFC 3986, 3.2.2, in any position).
 * Duplicate headers fail this test, because they are joined with a space.
 */
const hostField = /^[\w!$%&'()*+,.:;=[\]~-]*$/;

/**
 * Returns the URL and headers of a request.
 * @throws Error with Go's message if Go's server would reject the head.
 */
export function readHead(incoming: IncomingMessage, isSecure: boolean): Http1Head {
  const { rawHeaders, httpVersion, url: target = "/" } = incoming;
  const headers = new Headers();
  for (let at = 0; at < rawHeaders.length; at += 2) headers.append(rawHeaders[at]!, rawHeaders[at + 1]!);
  const { url, host } = parseTarget(target, isSecure);
  const field = headers.get("host");
  if (field === null && httpVersion === "1.1") throw new Error("missing required Host header");
  if (field !== null && !hostField.test(field)) throw new Error("malformed Host header");
  if (host !== undefined) headers.set("host", host);
  return { url, headers };
}
