/** Decides how to serve an HTTP/1.1 request, from its head alone. */
import { overheadBytes } from "../../admission/account.ts";
import { parseTarget } from "../../http/request-target.ts";
import { badRequest, bodyTooLarge, type FetchService, plainResponse } from "../../http/respond.ts";
import { type CompleteResponse, HeaderMap, type HttpHeaders, type HttpRequestHead } from "../../http.ts";
import { headBytesOf, type RequestHead } from "../head.ts";
import type { ResponseFraming } from "./response.ts";

/** Consecutive requests with identical heads share one plan. */
export interface Http1Plan extends ResponseFraming {
  readonly head: RequestHead;
  /** What the handler receives, or the response with which the transport rejects the request. */
  readonly request: HttpRequestHead | CompleteResponse;
  readonly expectsContinue: boolean;
  readonly isWebSocket: boolean;
  /** The memory of the request, without its body. */
  readonly heldBytes: number;
}

/** The characters that Go's server accepts in a Host header (those of RFC 3986, 3.2.2, in any position). */
const hostField = /^[\w!$%&'()*+,.:;=[\]~-]*$/;

export function planHttp1(head: RequestHead, isSecure: boolean, service: FetchService): Http1Plan {
  const { headers, isHttp10 } = head;
  const expectation = isHttp10 ? undefined : headers.get("expect")?.toLowerCase();
  const expectsContinue = expectation === "100-continue";

  let request: Http1Plan["request"];
  if (head.body > service.limits.maxBodyBytes) request = bodyTooLarge();
  else if (expectation !== undefined && !expectsContinue) request = plainResponse(417, "");
  else request = readRequest(head, isSecure);

  const isAccepted = "url" in request;
  const isWebSocket = isAccepted && opensWebSocket(head, service);
  const wantsKeepAlive = isHttp10 ? hasToken(headers, "connection", "keep-alive") : head.keepAlive;
  const keepAlive = wantsKeepAlive && isAccepted && !isWebSocket;

  const heldBytes = headBytesOf(head) + overheadBytes.exchange;
  return {
    head,
    request,
    heldBytes,
    expectsContinue,
    isWebSocket,
    isHead: head.method === "HEAD",
    isHttp10,
    keepAlive,
  };
}

/** An upgrade on a path without WebSockets is served as an ordinary request. */
function opensWebSocket({ headers, target }: RequestHead, service: FetchService): boolean {
  const isUpgrade = hasToken(headers, "upgrade", "websocket") && hasToken(headers, "connection", "upgrade");
  if (!isUpgrade) return false;

  const path = target.replace(/[?#].*/, "");
  return service.handler.webSockets?.hasPath(path) === true;
}

/** Returns a 400 response with Go's message if Go's server would reject the head. */
function readRequest(head: RequestHead, isSecure: boolean): Http1Plan["request"] {
  const target = parseTarget(head.target, isSecure);
  if (target === undefined) return badRequest("invalid URI for request");

  let { headers } = head;
  const field = headers.get("host");
  if (field === undefined && !head.isHttp10) return badRequest("missing required Host header");
  if (field !== undefined && !hostField.test(field)) return badRequest("malformed Host header");

  if (target.host !== undefined) headers = new HeaderMap(headers).set("host", target.host);
  return { method: head.method, url: target.url, path: target.path, headers };
}

/** Whether the comma-separated header `name` lists `token`, which must be lower case. */
function hasToken(headers: HttpHeaders, name: string, token: string): boolean {
  const tokens = headers.get(name)?.split(",");
  return tokens?.some((listed) => listed.trim().toLowerCase() === token) === true;
}
