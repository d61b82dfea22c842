import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { consoleAssets } from "../../gen/console-assets.ts";
import { startTestApp, type TestApp } from "../testing/test-app.ts";

/** The size budget for the compressed assets of the first page. */
const compressedBytesMax = 60_000;

let app: TestApp;
before(async () => {
  app = await startTestApp({ console: true });
});
after(() => app.stop());

describe("the console", () => {
  it("stays within its size budget", () => {
    const names = new Set(["index.html", "icon.svg", "style.css", "main.js"]);
    let bytes = 0;
    for (const name of names) {
      const compressed = Buffer.from(consoleAssets[name]!.gzip, "base64");
      bytes += compressed.length;
      const text = gunzipSync(compressed).toString();
      for (const [, imported] of text.matchAll(/(?:from|import)\s*"\.\/([\w.-]+)"/g)) names.add(imported!);
    }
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
    const script = await (await fetch(`${app.url}/console/main.js`)).text();
    const lazyAssets = [...script.matchAll(/import\("\.\/([\w.-]+)"\)/g)].map(
      ([, name]) => `console/${name}`,
    );
    assert.equal(lazyAssets.length, 2);
    assets.push(...lazyAssets);
    for (const path of assets) {
      const response = await fetch(new URL(path, `${app.url}/console`));
      assert.equal(response.status, 200, path);
      assert.ok((await response.text()).length > 100, path);
    }
  });

  it("redirects / to the console for browsers only", async () => {
    const request = (accept: string) =>
      fetch(`${app.url}/`, { headers: { Accept: accept }, redirect: "manual" }).then(async (response) => {
        await response.body?.cancel();
        return [response.status, response.headers.get("location")];
      });
    assert.deepEqual(await request("text/html,application/xhtml+xml;q=0.9,*/*;q=0.8"), [302, "console"]);
    assert.deepEqual(await request("*/*"), [404, null]);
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

  it("is not served when disabled", async () => {
    const without = await startTestApp();
    const response = await fetch(`${without.url}/console`);
    assert.equal(response.status, 404);
    await response.body?.cancel();
    await without.stop();
  });
});
