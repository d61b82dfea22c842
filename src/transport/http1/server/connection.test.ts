/** HTTP/1.1 on the wire: framing, pipelining, and input that parsers could interpret differently. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { after, before, describe, it } from "node:test";
import { eventually } from "../../../lib/testing/eventually.ts";
import { CompleteResponse, type FetchHandler, PreparedHead } from "../../http.ts";
import { TestServer } from "../../testing/test-server.ts";

const head = new PreparedHead(200, { "X-Note": "a\r\nb" });
const complete = (text: string) => new CompleteResponse(head, [Buffer.from(text)]);

describe("an HTTP/1.1 connection", () => {
  let server: TestServer;
  let served = 0;
  const handler: FetchHandler = (request) => {
    served++;
    const { path, body, headers } = request;
    if (path === "/later") return new Promise((resolve) => setImmediate(() => resolve(complete("<later>"))));
    if (path === "/large") return complete("x".repeat(100_000));
    if (path === "/stream") return new Response("<stream>");
    if (path !== "/echo") return complete(`<${path}${headers.get("X-User") ?? ""}>`);
    return (async () => {
      let text = "";
      for (let chunk = await body.read(); chunk; chunk = await body.read()) text += Buffer.from(chunk);
      return complete(`<${text}>`);
    })();
  };
  before(async () => {
    server = await TestServer.start({ fetch: handler });
  });
  after(() => server?.stop());

  function open() {
    const socket = connect(server.port, "127.0.0.1");
    const client = { socket, text: "", closed: new Promise((resolve) => socket.on("close", resolve)) };
    socket.on("data", (chunk) => {
      client.text += chunk;
    });
    return client;
  }

  /** Sends `text`, and resolves to all that the server sends before it closes the connection. */
  async function exchange(text: string): Promise<string> {
    const client = open();
    client.socket.write(text);
    await client.closed;
    return client.text;
  }

  const request = (line: string, ...fields: string[]) =>
    [`${line} HTTP/1.1`, "Host: a", ...fields, "", ""].join("\r\n");
  const last = request("GET /last", "Connection: close");
  const bodiesOf = (text: string) => text.match(/<.*?>/g)?.join("");

  it("responds to pipelined requests in order, whether or not their bodies are read", async () => {
    const text = await exchange(
      request("GET /later") +
        `${request("POST /echo", "Content-Length: 3")}one\r\n` +
        `${request("POST /unread", `Content-Length: ${100_000 + last.length}`)}${last}${"x".repeat(100_000)}` +
        `${request("POST /echo", "Transfer-Encoding: chunked")}1\r\nt\r\n2;x=y\r\nwo\r\n0\r\nA: b\r\n\r\n` +
        request("HEAD /head") +
        request("GET /stream") +
        last +
        request("GET /ignored"),
    );
    assert.equal(bodiesOf(text), "<later><one></unread><two><stream></last>");
  });

  it("does not confuse a head with the one before it", async () => {
    const users = ["1", "1", "2", "22", "2"];
    const text = await exchange(users.map((user) => request("GET /u", `X-User: ${user}`)).join("") + last);
    assert.equal(bodiesOf(text), "</u1></u1></u2></u22></u2></last>");
  });

  it("stops serving pipelined requests while the client does not read", async () => {
    const count = 400;
    const socket = connect(server.port, "127.0.0.1").pause();
    const servedBefore = served;
    socket.write(request("GET /large").repeat(count));
    await eventually("the socket to fill", () => server.server.sendBudget.usedBytes >= 256 * 1024);
    assert.ok(server.server.sendBudget.usedBytes < 512 * 1024);
    assert.ok(served - servedBefore < count);
    let receivedBytes = 0;
    socket.on("data", (chunk) => {
      receivedBytes += chunk.length;
    });
    socket.resume();
    await eventually("all responses", () => receivedBytes > count * 100_000);
    socket.destroy();
  });

  it("sends a complete response with its length and without line breaks in a header", async () => {
    assert.match(
      await exchange(last),
      /^HTTP\/1\.1 200 OK\r\nx-note: a {2}b\r\ncontent-length: 7\r\nconnection: close\r\nDate: .* GMT\r\n\r\n<\/last>$/,
    );
  });

  it("responds to Expect", async () => {
    const client = open();
    client.socket.write(request("POST /echo", "Expect: 100-Continue", "Content-Length: 2"));
    await eventually("100 Continue", () => client.text === "HTTP/1.1 100 Continue\r\n\r\n");
    client.socket.write(`ok${request("GET /a", "Expect: more")}`);
    await client.closed;
    assert.match(client.text, /<ok>HTTP\/1\.1 417 /);
  });

  it("keeps an HTTP/1.0 connection open only on request, and never uses chunks on it", async () => {
    const keepAlive = "HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n";
    const text = await exchange(`GET /a ${keepAlive}GET /stream ${keepAlive}GET /b ${keepAlive}`);
    assert.match(text, /connection: keep-alive\r\n.*<\/a>.*connection: close\r\n.*\r\n\r\n<stream>$/s);
    assert.equal(bodiesOf(await exchange("GET /a HTTP/1.0\r\n\r\nGET /b HTTP/1.0\r\n\r\n")), "</a>");
  });

  it("rejects ambiguous framing, and serves nothing after it", async () => {
    const chunked = "Transfer-Encoding: chunked";
    for (const text of [
      `${request("POST /a", "Content-Length: 5", chunked)}0\r\n\r\n`,
      request("POST /a", "Content-Length: 0", "Content-Length: 0"),
      request("POST /a", "Content-Length: +0"),
      request("POST /a", "Transfer-Encoding: identity"),
      request("POST /a", "Transfer-Encoding:\vchunked"),
      request("POST /a", "A: b\rContent-Length: 1"),
      `${request("POST /a", chunked)}1\nx\r\n0\r\n\r\n`,
      `POST /a HTTP/1.0\r\n${chunked}\r\n\r\n0\r\n\r\n`,
      "GET /a HTTP/1.1\nHost: a\n\n",
    ]) {
      const servedBefore = served;
      assert.match(await exchange(text + last), /^HTTP\/1\.1 400 .*\r\n\r\n400 Bad Request$/s, text);
      assert.equal(served, servedBefore, text);
    }
  });
});
