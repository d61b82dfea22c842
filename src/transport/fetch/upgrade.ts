/** HTTP/1.1 protocol upgrade requests (RFC 9110, 7.8). */
import type { IncomingMessage } from "node:http";

const tokens = (value: string | undefined): string[] =>
  (value ?? "").split(",").map((token) => token.trim().toLowerCase());

export function isWebSocketUpgrade({ headers }: Pick<IncomingMessage, "headers">): boolean {
  return tokens(headers.connection).includes("upgrade") && tokens(headers.upgrade).includes("websocket");
}

const upgradeHeaders: ReadonlySet<string> = new Set(["upgrade", "connection", "http2-settings"]);

/** Serializes the request head as received, minus the upgrade headers. */
export function serializeWithoutUpgrade({ method, url, httpVersion, rawHeaders }: IncomingMessage): Buffer {
  let text = `${method} ${url} HTTP/${httpVersion}\r\n`;
  for (let at = 0; at < rawHeaders.length; at += 2) {
    if (!upgradeHeaders.has(rawHeaders[at]!.toLowerCase()))
      text += `${rawHeaders[at]}: ${rawHeaders[at + 1]}\r\n`;
  }
  return Buffer.from(`${text}\r\n`, "latin1");
}
