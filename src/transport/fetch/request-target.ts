/**
 * A request target, as the URL that fetch handlers route on. The path and query come from the client, but the
 * host does not: `Host: x/v3/kv/put?` would otherwise produce the URL of a different request, and many valid
 * host names cannot be represented in a URL. The client's host name appears only in the `host` header of the
 * `Request`.
 */

export interface RequestTarget {
  readonly url: URL;
  /** The host of an absolute-form target ("http://host/path"). It overrides the Host header. */
  readonly host: string | undefined;
}

const absoluteForm = /^[a-z][a-z\d+.-]*:\/\/(?:[^/?#]*@)?([^/?#]*)/i;

/** Matches a "." or ".." path segment, including percent-encoded forms. */
const dotSegment = /^[^?]*\/(?:\.|%2e){1,2}(?:[/?]|$)/i;

/** Characters that the URL parser would strip, treat as the end of the path, or treat as a slash. */
const unsafeUrlCharacters = /[\\#\s]/g;

/**
 * Parses the target of an HTTP request.
 * @throws Error if the target is invalid.
 */
export function parseTarget(target: string, isSecure: boolean): RequestTarget {
  const absolute = absoluteForm.exec(target);
  let path = absolute ? target.slice(absolute[0].length) : target;
  // "*" refers to the server itself.
  if (path === "*") path = "/";
  else if (absolute && !path.startsWith("/")) path = `/${path}`;
  if (!path.startsWith("/")) throw new Error("invalid URI for request");
  const url = new URL(
    `${isSecure ? "https" : "http"}://localhost${path.replace(unsafeUrlCharacters, encodeURIComponent)}`,
  );
  // The URL parser removes dot segments, so the result may differ from the path that a proxy allowed. An
  // extra leading slash ensures that no route matches, and the client is redirected to the clean path, as in
  // etcd.
  if (dotSegment.test(path)) url.pathname = `/${url.pathname}`;
  return { url, host: absolute?.[1] || undefined };
}
