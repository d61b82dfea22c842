/** Tests gRPC-web and Connect from a cross-origin page, over HTTP/1.1 and over HTTP/2 with TLS. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { httpPost, postJson } from "../../framework/http.ts";
import { repository } from "../../framework/paths.ts";
import { freePort } from "../../framework/ports.ts";
import { type Report, skip } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import type { Trial, TryProtocol } from "./page.ts";

const protocols: readonly Trial["protocol"][] = ["gRPC-web", "Connect", "Connect, JSON"];

export interface BrowserSuite {
  readonly browser: Browser;
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

export async function checkProtocols(suite: BrowserSuite): Promise<void> {
  const page = await openPage(suite);
  const attempt = (trial: Trial) =>
    page.page.evaluate(
      (argument) => (globalThis as unknown as { tryProtocol: TryProtocol }).tryProtocol(argument),
      trial,
    );
  const plain = await startPlain(suite);
  const secure = await startSecure(suite);
  for (const protocol of protocols) {
    for (const { baseUrl, version } of [plain, secure]) {
      await suite.report.check(`${protocol} over ${version}: put, get, an error, a live watch`, async () => {
        const { got, error, watched } = await attempt({ baseUrl, protocol });
        assert.equal(got, "one");
        assert.equal(error, "etcdserver: key is not provided");
        assert.deepEqual(watched, ["two", "three"]);
      });
    }
  }
  for (const { baseUrl, version } of [plain, secure]) {
    await suite.report.check(`a WebSocket alongside ${version}: a live watch`, async () => {
      const watched = await page.page.evaluate(watchBySocket(baseUrl, []));
      assert.deepEqual(watched, ["created", "one", "closed 1000"]);
    });
  }
  await suite.report.check("TLS connections use HTTP/2", async () => {
    // A page can see the protocol only of same-origin requests.
    const context = await suite.browser.newContext({ ignoreHTTPSErrors: true });
    const console = await context.newPage();
    await console.goto(`${secure.baseUrl}/console`);
    const negotiated = (await console.evaluate(`
      ["navigation", "resource"].flatMap((type) =>
        performance.getEntriesByType(type).map(({ nextHopProtocol }) => nextHopProtocol))
    `)) as string[];
    assert.ok(negotiated.length >= 3);
    assert.deepEqual([...new Set(negotiated)], ["h2"]);
    await context.close();
  });
  await suite.report.check("a page can write only after logging in", async () => {
    await createRootUser(plain.port);
    await postJson(plain.port, "/v3/auth/enable", {});
    for (const protocol of protocols) {
      const user = { name: "root", password: "secret" };
      const { anonymousResult, got, watched } = await attempt({ baseUrl: plain.baseUrl, protocol, user });
      assert.equal(anonymousResult, "etcdserver: user name is empty");
      assert.equal(got, "one");
      assert.deepEqual(watched, ["two", "three"]);
    }
  });
  await suite.report.check("a WebSocket passes its token as a subprotocol", async () => {
    const { status, body } = await httpPost(
      plain.port,
      "/v3/auth/authenticate",
      JSON.stringify({ name: "root", password: "secret" }),
    );
    assert.equal(status, 200, body);
    const { token } = JSON.parse(body) as { token: string };
    const watched = await page.page.evaluate(watchBySocket(plain.baseUrl, ["Bearer", token]));
    assert.deepEqual(watched, ["created", "one", "closed 1000"]);
  });
  await page.close();
  await Promise.all([plain.stop(), secure.stop()]);
}

/** Returns a page script that opens a watch, puts a key, and closes the socket on receiving the event. */
function watchBySocket(baseUrl: string, protocols: readonly string[]): string {
  const [, token] = protocols;
  return `new Promise((resolve, reject) => {
    const url = ${JSON.stringify(baseUrl)};
    const socket = new WebSocket(url.replace("http", "ws") + "/v3/watch", ${JSON.stringify(protocols)});
    const seen = [];
    socket.onopen = () => socket.send(JSON.stringify({ create_request: { key: btoa("socket") } }));
    socket.onmessage = ({ data }) => {
      const { result } = JSON.parse(data);
      if (result.created) {
        seen.push("created");
        fetch(url + "/v3/kv/put", {
          method: "POST",
          headers: ${JSON.stringify(token === undefined ? {} : { authorization: token })},
          body: JSON.stringify({ key: btoa("socket"), value: btoa("one") }),
        }).catch(reject);
      } else {
        for (const { kv } of result.events) seen.push(atob(kv.value));
        socket.close(1000);
      }
    };
    socket.onerror = () => reject(new Error("the WebSocket failed"));
    socket.onclose = ({ code }) => resolve([...seen, "closed " + code]);
    setTimeout(() => reject(new Error("waited too long: " + seen)), 20_000);
  })`;
}

/** Creates the root user, which must exist before authentication can be enabled. */
export async function createRootUser(port: number): Promise<void> {
  const { status } = await httpPost(port, "/v3/auth/role/add", JSON.stringify({ name: "root" }));
  if (status === 501) skip("this server has no users and roles");
  await postJson(port, "/v3/auth/user/add", { name: "root", password: "secret" });
  await postJson(port, "/v3/auth/user/grant", { user: "root", role: "root" });
}

async function startPlain({ binary, dir }: BrowserSuite) {
  const server = await ServerProcess.ready({ binary, dir: join(dir, "plain") });
  return {
    baseUrl: server.url,
    port: server.clientPort,
    version: "HTTP/1.1",
    stop: () => server.stop(),
  };
}

/** Starts a server with a self-signed certificate, which the browser is configured to accept. */
async function startSecure({ binary, dir }: BrowserSuite) {
  const clientPort = await freePort();
  const baseUrl = `https://127.0.0.1:${clientPort}`;
  const flags = ["--auto-tls", `--listen-client-urls=${baseUrl}`, `--advertise-client-urls=${baseUrl}`];
  const server = await ServerProcess.start({ binary, dir: join(dir, "secure"), clientPort, flags });
  await eventually("the server is ready", () => server.log().includes("ready to serve client requests"), {
    timeoutMs: 60_000,
  });
  return { baseUrl, version: "HTTP/2", stop: () => server.stop() };
}

/** Opens a page on a separate origin with the bundled script loaded. */
async function openPage({ browser, dir }: BrowserSuite) {
  const script = join(dir, "page.js");
  const source = join(repository, "test", "e2e", "browser", "page.ts");
  await mustExec(process.execPath, ["build", "--target=browser", "--outfile", script, source]);
  const server = createServer((_request, response) => response.end("<!doctype html><title>page</title>"));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  const page = await context.newPage();
  await page.goto(`http://127.0.0.1:${port}/`);
  await page.addScriptTag({ path: script });
  return {
    page,
    close: async () => {
      await context.close();
      server.close();
    },
  };
}
