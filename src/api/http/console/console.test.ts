import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runInNewContext } from "node:vm";
import { gunzipSync } from "node:zlib";
import { consoleAssets } from "../../../codec/gen/console-assets.ts";
import { callHandler } from "../../../transport/testing/standard-fetch.ts";
import { createHttpHandler } from "../app.ts";
import { startTestApp, type TestApp, testHttpOptions } from "../testing/test-app.ts";

/** The size budget for the compressed assets of the first page. Chunks that load on demand do not count. */
const compressedBytesMax = 100_000;

const compressed = (name: string) => Buffer.from(consoleAssets[name]!.gzip, "base64");
const importsOf = (name: string, pattern: RegExp): string[] =>
  [...gunzipSync(compressed(name)).toString().matchAll(pattern)].map(([, imported]) => imported!);

let app: TestApp;
before(async () => {
  app = await startTestApp({ console: true });
});
after(() => app?.stop());

describe("the console", () => {
  it("keeps the first page within its size budget", () => {
    const firstPage = new Set(["index.html", "icon.svg", "style.css", "main.js"]);
    for (const name of firstPage) {
      for (const chunk of importsOf(name, /(?:from|import)\s*"\.\/([\w.-]+)"/g)) firstPage.add(chunk);
    }
    const bytes = [...firstPage].reduce((sum, name) => sum + compressed(name).length, 0);
    assert.ok(bytes <= compressedBytesMax, `${bytes} bytes`);
  });

  it("serves every asset that the page references", async () => {
    const page = await fetch(`${app.url}/console`);
    assert.equal(page.status, 200);
    assert.match(page.headers.get("content-type")!, /^text\/html/);
    const html = await page.text();
    const assets = [...html.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, path]) => path!);
    assert.equal(assets.length, 3);
    assert.doesNotMatch(html, /etclite-control/);
    const chunks = Object.keys(consoleAssets).flatMap((name) => importsOf(name, /"\.\/([\w.-]+\.js)"/g));
    assert.ok(chunks.length > 0);
    assets.push(...new Set(chunks.map((name) => `console/${name}`)));
    for (const path of assets) {
      const response = await fetch(new URL(path, `${app.url}/console`));
      assert.equal(response.status, 200, path);
      assert.ok((await response.text()).length > 0, path);
    }
    const unknown = await fetch(`${app.url}/console/constructor`);
    await unknown.body?.cancel();
    assert.equal(unknown.status, 404);
  });

  it("redirects / to the console below any prefix, for browsers only", async () => {
    const headers = { Accept: "text/html,application/xhtml+xml;q=0.9,*/*;q=0.8" };
    const page = await fetch(`${app.url}/`, { headers });
    const [, script = ""] = /<script>(.*)<\/script>/.exec(await page.text()) ?? [];
    const targets = {
      "/": "/console",
      "/etcd": "/etcd/console",
      "/etcd/#/leases": "/etcd/console#/leases",
      "//other.example": "//other.example/console",
    };
    for (const [from, to] of Object.entries(targets)) {
      const { origin, pathname, hash } = new URL(`http://proxy${from}`);
      const location = { origin, pathname, hash, replace: (url: string) => url };
      assert.equal(runInNewContext(script, { location }), `http://proxy${to}`);
    }

    const other = await fetch(`${app.url}/`, { headers: { Accept: "*/*" }, redirect: "manual" });
    await other.body?.cancel();
    assert.deepEqual([other.status, other.headers.get("location")], [404, null]);
  });

  it("has no external resources or inline scripts", async () => {
    for (const { gzip } of Object.values(consoleAssets)) {
      const text = gunzipSync(Buffer.from(gzip, "base64")).toString();
      const foreign = [...text.matchAll(/https?:\/\/[\w.-]+/g)].map(([url]) => url);
      assert.deepEqual(
        foreign.filter((url) => url !== "http://www.w3.org"),
        [],
      );
      assert.doesNotMatch(text, /<script>|\son\w+="|\sstyle="|innerHTML|eval\(/);
    }
  });

  it("is served with restrictive security headers", async () => {
    const page = await fetch(`${app.url}/console`);
    await page.body?.cancel();
    const policy = page.headers.get("content-security-policy")!;
    assert.match(policy, /default-src 'none'; script-src 'self'; style-src 'self'/);
    assert.match(policy, /connect-src 'self';/);
    assert.doesNotMatch(policy, /unsafe|\*/);
    assert.match(policy, /frame-ancestors 'none'/);
    assert.equal(page.headers.get("x-content-type-options"), "nosniff");
    assert.equal(page.headers.get("x-frame-options"), "DENY");
  });

  it("responds with 304 to a matching ETag", async () => {
    const first = await fetch(`${app.url}/console/main.js`);
    await first.body?.cancel();
    const again = await fetch(`${app.url}/console/main.js`, {
      headers: { "If-None-Match": first.headers.get("etag")! },
    });
    assert.equal(again.status, 304);
  });

  it("compresses an asset only for a client that accepts gzip", async () => {
    const handler = createHttpHandler({ ...testHttpOptions(new Map()), console: true });
    const accepted = { gzip: true, "br, GZIP;q=0.5": true, "gzip;q=0": false, identity: false };

    for (const [header, isCompressed] of Object.entries(accepted)) {
      const headers = { "Accept-Encoding": header };
      const request = new Request("http://localhost/console/style.css", { headers });
      const response = await callHandler(handler, request, { address: "", secure: false });
      assert.equal(response.headers.get("content-encoding"), isCompressed ? "gzip" : null, header);

      const expected = isCompressed ? compressed("style.css") : gunzipSync(compressed("style.css"));
      assert.ok(expected.equals(Buffer.from(await response.arrayBuffer())), header);
    }
  });

  it("is not served when disabled", async () => {
    const without = await startTestApp();
    const response = await fetch(`${without.url}/console`);
    assert.equal(response.status, 404);
    await response.body?.cancel();
    await without.stop();
  });
});
