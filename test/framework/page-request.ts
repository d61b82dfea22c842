/** Sends the requests of a web page, whose `Host` and `Upgrade` headers `fetch` cannot set. */
import { once } from "node:events";
import { connect } from "node:net";
import { text } from "node:stream/consumers";

export const upgradeHeaders = {
  connection: "Upgrade",
  upgrade: "websocket",
  "sec-websocket-version": "13",
  "sec-websocket-key": btoa("sixteen bytes .."),
};

/** Sends a GET, or a POST if there is a body. Resolves with the status, a space and the response's body. */
export async function requestAsPage(
  url: string,
  headers: Record<string, string>,
  body?: string,
): Promise<string> {
  const { host, hostname, port, pathname } = new URL(url);
  const fields = { host, connection: "close", "content-length": Buffer.byteLength(body ?? ""), ...headers };
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`);

  const socket = connect(Number(port), hostname);
  socket.write(
    `${body === undefined ? "GET" : "POST"} ${pathname} HTTP/1.1\r\n${lines.join("")}\r\n${body ?? ""}`,
  );
  // The connection of an upgrade stays open, so only its status is read.
  const response = "upgrade" in headers ? String((await once(socket, "data"))[0]) : await text(socket);
  socket.destroy();
  return `${response.split(" ")[1]} ${response.slice(response.indexOf("\r\n\r\n") + 4)}`;
}
