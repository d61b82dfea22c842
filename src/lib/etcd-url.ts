/**
 * Parses the URLs in etcd's flags: `http://host:port`, `https://host:port`, `unix://path` and `unixs://path`.
 * Follows Go's `net/url` rather than the WHATWG standard, because `unix://localhost:20001` must remain a file
 * name, default ports must be preserved, and error messages must match Go's.
 */
import { goQuote } from "./go-quote.ts";

const etcdUrlSchemes = ["http", "https", "unix", "unixs"] as const;
type EtcdUrlScheme = (typeof etcdUrlSchemes)[number];

export interface EtcdUrl {
  readonly scheme: EtcdUrlScheme;
  /** The full URL as Go formats it. etcd compares, logs and stores this form. */
  readonly href: string;
  /** Host name or IP address, without IPv6 brackets. May be empty, and always is for Unix sockets. */
  readonly hostname: string;
  /** 0 to 65535. An empty port gives 0, which lets the OS choose. Always 0 for Unix sockets. */
  readonly port: number;
  /**
   * Path of the Unix socket, relative to the working directory unless it starts with "/". Empty for `http`
   * and `https`.
   */
  readonly socketPath: string;
}

/** @throws Error with etcd's message if the URL is invalid. */
export function parseEtcdUrl(text: string): EtcdUrl {
  const trimmed = text.trim();
  const { scheme, authority, path, rest } = split(trimmed);
  const href = `${scheme}:${rest}`;
  if (scheme === "unix" || scheme === "unixs") {
    return { scheme, href, hostname: "", port: 0, socketPath: authority + path };
  }

  if (scheme !== "http" && scheme !== "https") {
    throw new Error(`URL scheme must be http, https, unix, or unixs: ${trimmed}`);
  }
  const colon = authority.lastIndexOf(":");
  if (colon < 0 || authority.endsWith("]")) {
    throw new Error(`URL address does not have the form "host:port": ${trimmed}`);
  }
  if (path !== "") throw new Error(`URL must not contain a path: ${trimmed}`);

  const port = Number(authority.slice(colon + 1));
  if (port > 65_535) throw new Error(`URL has a port above 65535: ${trimmed}`);
  const hostname = authority.slice(0, colon).replace(/^\[(.*)\]$/, "$1");

  // etcd built with an older Go accepts an IPv4 address in brackets. Current peers and clients reject that
  // form.
  const plainHref = isIpv4(hostname) ? href.replace(`[${hostname}]`, hostname) : href;
  return { scheme, href: plainHref, hostname, port, socketPath: "" };
}

/** Parses a comma-separated list, then sorts and deduplicates it as etcd does. */
export function parseEtcdUrls(list: string): EtcdUrl[] {
  return normalizeEtcdUrls(list.split(",").map(parseEtcdUrl));
}

/** Sorts by `href` and removes duplicates. */
export function normalizeEtcdUrls(urls: readonly EtcdUrl[]): EtcdUrl[] {
  const byHref = new Map(urls.map((url) => [url.href, url]));
  return [...byHref.keys()].sort().map((href) => byHref.get(href) as EtcdUrl);
}

interface UrlComponents {
  /** Lower case; empty if there is none. */
  readonly scheme: string;
  /** Host and port, without userinfo. */
  readonly authority: string;
  readonly path: string;
  /** Everything after the scheme's colon. */
  readonly rest: string;
}

function split(text: string): UrlComponents {
  const fail = (reason: string): Error => new Error(`parse ${goQuote(text)}: ${reason}`);
  const hasControlCharacter = [...text].some((character) => character < " " || character === "\x7f");
  if (hasControlCharacter) throw fail("net/url: invalid control character in URL");
  if (text.startsWith(":")) throw fail("missing protocol scheme");

  const named = /^([a-zA-Z][a-zA-Z0-9+.-]*):/.exec(text);
  const scheme = named ? (named[1] as string).toLowerCase() : "";
  const rest = named ? text.slice(scheme.length + 1) : text;
  const [beforeFragment, fragment] = cut(rest, "#");
  const [hierarchy] = cut(beforeFragment, "?");
  checkEscapes(fragment ?? "", fail);

  if (!hierarchy.startsWith("/")) {
    // With a scheme, the URL is opaque and has neither host nor path ("localhost:2379" has the scheme
    // "localhost").
    if (scheme === "" && /^[^/]*:/.test(hierarchy))
      throw fail("first path segment in URL cannot contain colon");
    return { scheme, authority: "", path: "", rest };
  }

  const slashes = /^\/\/([^/]*)/.exec(hierarchy);
  const isBarePath = scheme === "" && hierarchy.startsWith("///");
  if (!slashes || isBarePath) {
    checkEscapes(hierarchy, fail);
    return { scheme, authority: "", path: percentDecoded(hierarchy), rest };
  }

  const path = hierarchy.slice(slashes[0].length);
  const authority = host(slashes[1] as string, fail);
  checkEscapes(path, fail);
  return { scheme, authority, path: percentDecoded(path), rest };
}

/** Validates an authority and returns its host and port. */
function host(authority: string, fail: (reason: string) => Error): string {
  const at = authority.lastIndexOf("@");
  const userinfo = at < 0 ? "" : authority.slice(0, at);
  if (!/^[\w.~!$&'()*+,;=:@%-]*$/.test(userinfo)) throw fail("net/url: invalid userinfo");

  const hostPort = authority.slice(at + 1);
  const isBracketed = hostPort.startsWith("[");
  const bracket = hostPort.lastIndexOf("]");
  if (isBracketed && bracket < 0) throw fail("missing ']' in host");

  const colon = isBracketed ? bracket + 1 : hostPort.indexOf(":");
  const port = colon < 0 ? "" : hostPort.slice(colon);
  if (!/^(:[0-9]*)?$/.test(port)) throw fail(`invalid port ${goQuote(port)} after host`);

  const name = colon < 0 ? hostPort : hostPort.slice(0, colon);
  if (isBracketed) checkAddress(name.slice(1, -1), fail);
  else checkHostName(name, fail);
  return percentDecoded(hostPort);
}

function checkHostName(name: string, fail: (reason: string) => Error): void {
  const escaped = /%.{0,2}/.exec(name);
  if (escaped) throw fail(`invalid URL escape ${goQuote(escaped[0])}`);

  const bad = /[^\w.~!$&'()*+,;=:[\]<>"\u0080-\u{10ffff}-]/u.exec(name);
  if (bad) throw fail(`invalid character ${goQuote(bad[0])} in host name`);
}

const isIpv4 = (text: string): boolean =>
  /^(?:(?:25[0-5]|(?:2[0-4]|1\d|[1-9])?\d)(?:\.(?!$)|$)){4}$/.test(text);

/** Validates a bracketed host: an IPv4 address, or an IPv6 address with an optional zone after "%25". */
function checkAddress(address: string, fail: (reason: string) => Error): void {
  const [bare, zone] = cut(address, "%25");
  const escaped = /%.{0,2}/.exec(bare);
  if (escaped) throw fail(`invalid URL escape ${goQuote(escaped[0])}`);

  if (isIpv4(address)) return;
  if (/^[0-9.]+$/.test(bare)) throw fail("invalid IP-literal");

  const resemblesIpv6 = /^[0-9a-fA-F:.]+$/.test(bare) && bare.includes(":");
  if (!resemblesIpv6 || zone === "") {
    throw fail(`invalid host: ParseAddr(${goQuote(address)}): unable to parse IP`);
  }
}

function checkEscapes(text: string, fail: (reason: string) => Error): void {
  const bad = /%(?![0-9a-fA-F]{2}).{0,2}/.exec(text);
  if (bad) throw fail(`invalid URL escape ${goQuote(bad[0])}`);
}

function cut(text: string, separator: string): [string, string | undefined] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + separator.length)];
}

/** Decodes percent escapes, and returns `text` itself if it has an invalid one. */
export function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // not valid UTF-8: Go keeps the raw bytes, etclite keeps the escapes
  }
}
