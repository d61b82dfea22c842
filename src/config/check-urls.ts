/** Validates listen URLs and advertise URLs. */
import { isIP } from "node:net";
import type { EtcdUrl } from "../lib/etcd-url.ts";
import { goQuote } from "../lib/go-quote.ts";
import { ConfigError, type FieldName, type Settings } from "./config.ts";

const isSocket = (url: EtcdUrl): boolean => url.scheme === "unix" || url.scheme === "unixs";

/**
 * Validates all listen URLs and advertise URLs.
 * @throws ConfigError if a listen URL cannot be bound or an advertise URL has no host.
 */
export function checkUrls(settings: Settings): void {
  for (const field of [
    "listenPeerUrls",
    "listenClientUrls",
    "listenClientHttpUrls",
    "listenMetricsUrls",
  ] as const) {
    for (const url of settings[field]) checkBind(url, field);
  }
  checkAdvertised(
    settings,
    "initialAdvertisePeerUrls",
    (texts, why) => `--initial-advertise-peer-urls ${goQuote(texts)} must be "host:port" (${why})`,
  );
  checkAdvertised(
    settings,
    "advertiseClientUrls",
    (texts, why) =>
      `--advertise-client-urls ${goQuote(texts)} must be in the format "host:port", "unix:/path/to/socket" or ` +
      `"unixs:/path/to/socket" (${why})`,
  );
}

/**
 * Only IP addresses and localhost can be bound, because a hostname may later resolve to different addresses.
 */
function checkBind(url: EtcdUrl, field: FieldName): void {
  const configError = (message: string) => new ConfigError(message, { settings: [field] });
  if (isSocket(url)) {
    // etcd would listen on an unnamed socket that no client can reach.
    if (url.socketPath === "") throw configError(`expected a socket path in ${url.href}`);
    return;
  }
  if (url.hostname === "localhost" || (isIP(url.hostname) !== 0 && !url.hostname.includes("%"))) return;
  throw configError(`expected IP in URL for binding (${url.href})`);
}

function checkAdvertised(
  settings: Settings,
  field: "initialAdvertisePeerUrls" | "advertiseClientUrls",
  message: (texts: string, why: string) => string,
): void {
  const urls = settings[field];
  const empty = urls.find((url) => !isSocket(url) && url.hostname === "");
  if (!empty) return;
  const texts = urls.map((url) => url.href).join(",");
  throw new ConfigError(message(texts, `unexpected empty host (${empty.href})`), { settings: [field] });
}
