import assert from "node:assert/strict";
import { request } from "node:http";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Hono } from "hono";
import { compress } from "hono/compress";
import { mount } from "hono/mount";
import { requestAsPage, upgradeHeaders } from "../../test/framework/page-request.ts";
import { freePort } from "../../test/framework/ports.ts";
import { scratchDir } from "../../test/framework/scratch.ts";
import { auth, cluster } from "../client/entry/methods.ts";
import { fromBinary } from "../codec/messages.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { Etcd, EtcdCluster } from "./index.ts";

const slow = { timeout: 60_000 };
const put = '{"key":"k","value":"v"}';
const watch = '{"create_request":{"key":"k"}}';

type Fields = Record<string, string>;

/** Resolves to the status of a put, and the origin that may read it. `fetch` cannot set the Host header. */
function putOverPort(endpoint: string, headers: Fields): Promise<string> {
  return new Promise((resolve, reject) => {
    const sent = request(`${endpoint}/v3/kv/put?keys=utf8`, { method: "POST", headers }, (response) => {
      response.resume();
      resolve(`${response.statusCode} ${response.headers["access-control-allow-origin"] ?? "-"}`);
    });
    sent.on("error", reject).end(put);
  });
}

async function post(
  server: { fetch(request: Request): Response | Promise<Response> },
  path: string,
  init: RequestInit,
): Promise<Response> {
  return server.fetch(new Request(`https://app.example${path}?keys=utf8`, { method: "POST", ...init }));
}

const gaugeOf = (etcd: Etcd, name: string): number =>
  Number(etcd.metrics().split(`\n${name} `)[1]!.split("\n")[0]);
const watchersOf = (etcd: Etcd) => gaugeOf(etcd, "etcd_debugging_mvcc_watcher_total");
const keptBytesOf = (etcd: Etcd) => gaugeOf(etcd, 'etclite_admission_bytes{kind="state"}');

/** Reads until a chunk contains `excerpt`, and returns what it has read. */
async function readUntil(response: Response, excerpt: string): Promise<string> {
  let text = "";
  for await (const chunk of response.body!.values({ preventCancel: true })) {
    text += Buffer.from(chunk);
    if (Buffer.from(chunk).includes(excerpt)) return text;
  }
  assert.fail(`the body ended without ${excerpt}: ${text}`);
}

describe("the client port of the library", () => {
  it("is not opened for a data directory, or for an empty list", slow, async () => {
    const dataDir = join(scratchDir("no-port"), "data");
    for (const options of [
      { dataDir },
      { dataDir, listenPeerUrls: [] },
      { memory: true, listenClientUrls: [] },
    ]) {
      const lines: string[] = [];
      await using etcd = await Etcd.start({ ...options, onLog: (line) => lines.push(line) });
      assert.throws(() => etcd.endpoint, /no client port.*listenClientUrls/);
      assert.doesNotMatch(lines.join(), /serving client traffic/);

      // Without a client URL, the member would count as one that has never served.
      const { members } = await etcd.client.raw.unary(cluster.memberList, {});
      assert.deepEqual(members[0]?.clientURLs, ["http://127.0.0.1:0"]);
    }
  });

  it("is a condition for telling a sick peer that it may close its own", slow, async () => {
    for (const listenClientUrls of [["http://127.0.0.1:0"], []]) {
      const url = `http://127.0.0.1:${await freePort()}`;
      const peerUrls = {
        listenPeerUrls: url,
        initialAdvertisePeerUrls: url,
        initialCluster: `default=${url}`,
      };
      await using etcd = await Etcd.start({ memory: true, listenClientUrls, ...peerUrls });
      await etcd.client.kv.put("k", "v");

      const report = await (await fetch(`${url}/etclite/report`)).arrayBuffer();
      assert.equal(fromBinary("MemberState", new Uint8Array(report)).isServing, listenClientUrls.length > 0);
    }
  });

  it("serves only loopback origins and host names if it is on loopback", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    await using local = await EtcdCluster.start({ members: 1 });
    await using fromJson = await Etcd.start(JSON.parse('{ "memory": true, "listenClientUrls": null }'));
    await using explicit = await Etcd.start({ memory: true, listenClientUrls: "http://127.0.0.1:0" });
    await using named = await Etcd.start({ memory: true, listenClientUrls: "http://localhost:0" });
    const endpoints = [etcd, fromJson, explicit, named].map(({ endpoint }) => endpoint);
    for (const endpoint of [...endpoints, local.endpoints[0]!]) {
      for (const host of ["localhost:5173", "127.0.0.1", "[::1]:5173", "app.localhost"]) {
        assert.equal(await putOverPort(endpoint, { origin: `http://${host}` }), "200 *");
        assert.equal(await putOverPort(endpoint, { host }), "200 -");
      }
      for (const host of ["other.example", "localhost.example", "192.0.2.1"]) {
        assert.equal(await putOverPort(endpoint, { origin: `http://${host}` }), "403 -");
        assert.equal(await putOverPort(endpoint, { host }), "421 -");
      }
      assert.equal(await putOverPort(endpoint, { origin: "null" }), "403 -");
    }
  });

  it("serves more with `cors` and `hostWhitelist`, and all on a public listener", slow, async () => {
    const other = { origin: "https://page.example", host: "store.example" };
    await using listed = await Etcd.start({ memory: true, cors: other.origin, hostWhitelist: other.host });
    assert.equal(await putOverPort(listed.endpoint, other), `200 ${other.origin}`);
    assert.equal(await putOverPort(listed.endpoint, { origin: "http://localhost:5173" }), "200 *");

    for (const options of [{ cors: "*", hostWhitelist: "*" }, { listenClientUrls: "http://0.0.0.0:0" }]) {
      await using etcd = await Etcd.start({ memory: true, ...options });
      assert.equal(await putOverPort(`http://127.0.0.1:${new URL(etcd.endpoint).port}`, other), "200 *");
    }
  });

  it("names the option that would admit a request, also to its other ports", slow, async () => {
    const [peer, metrics] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    await using etcd = await Etcd.start({
      memory: true,
      listenClientUrls: "http://127.0.0.1:0",
      listenMetricsUrls: metrics,
      listenPeerUrls: peer,
      initialAdvertisePeerUrls: peer,
      initialCluster: `default=${peer}`,
    });
    const [origin, host] = ["https://page.example", "page.example"];
    const watchUrl = `${etcd.endpoint}/v3/watch`;
    assert.match(await requestAsPage(watchUrl, { origin }, watch), /^403 .*option `cors`/);
    assert.match(await requestAsPage(watchUrl, { origin, ...upgradeHeaders }), /^403 /);
    assert.match(await requestAsPage(watchUrl, { origin: "http://localhost", ...upgradeHeaders }), /^101/);
    assert.match(await requestAsPage(watchUrl, { host }, watch), /^421 .*option `hostWhitelist`/s);
    for (const url of [`${metrics}/metrics`, `${peer}/members`]) {
      assert.match(await requestAsPage(url, { host }), /^4\d\d /);
      assert.match(await requestAsPage(url, {}), /^200 /);
    }
  });
});

describe("Etcd.fetch", () => {
  it("serves below a prefix, and its watch passes compression middleware", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const app = new Hono().use(compress()).all("/etcd/*", mount(etcd.fetch));
    const events = await post(app, "/etcd/v3/watch", { body: watch, headers: { "accept-encoding": "gzip" } });
    assert.equal(events.headers.get("content-encoding"), null);
    await post(app, "/etcd/v3/kv/put", { body: put });
    await readUntil(events, '"value":"v"');
    await events.body!.cancel();

    const redirect = await post(app, "/etcd//v3/kv/put", { body: put });
    const target = new URL(redirect.headers.get("location")!, "https://app.example/etcd//v3/kv/put");
    assert.equal(target.pathname, "/etcd/v3/kv/put");

    // A body that is never read holds nothing either.
    for (const path of ["health", "console", "metrics"]) {
      assert.equal((await app.request(`/etcd/${path}`)).status, 200);
    }
    await eventually("all is released", () => watchersOf(etcd) === 0 && keptBytesOf(etcd) === 0);
  });

  it("accepts any host name, and only its own origin and those in `cors`", slow, async () => {
    const statusFrom = async (etcd: Etcd, origin: string) =>
      (await post(etcd, "/v3/kv/put", { body: put, headers: { origin } })).status;

    for (const options of [{}, { listenClientUrls: "http://127.0.0.1:0", hostWhitelist: "a.example" }]) {
      await using etcd = await Etcd.start({ memory: true, ...options });
      assert.equal((await etcd.fetch(new Request("http://app.example/health"))).status, 200);
      assert.equal(await statusFrom(etcd, "https://app.example"), 200);
      for (const origin of ["https://page.example", "http://app.example", "http://localhost:5173"]) {
        assert.equal(await statusFrom(etcd, origin), 403);
      }
    }

    await using listed = await Etcd.start({ memory: true, cors: "https://page.example" });
    assert.equal(await statusFrom(listed, "https://page.example"), 200);

    await using wildcard = await Etcd.start({ memory: true, cors: "*" });
    assert.equal(await statusFrom(wildcard, "https://page.example"), 403);
  });

  it("does not reveal the application's command line", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const response = await etcd.fetch(new Request("http://app.example/debug/vars"));
    assert.deepEqual(await response.json(), {});
  });

  it("requires etcd's token, beside the application's credentials", slow, async () => {
    await using etcd = await Etcd.start({ memory: true, bcryptCost: 4 });
    const root = { name: "root", password: "secret" };
    await etcd.client.raw.unary(auth.userAdd, root);
    await etcd.client.raw.unary(auth.userGrantRole, { user: "root", role: "root" });
    await etcd.client.raw.unary(auth.authEnable, {});
    const login = await post(etcd, "/v3/auth/authenticate", { body: JSON.stringify(root) });
    const { token } = (await login.json()) as { token: string };

    const putWith = async (headers: Fields) =>
      (await post(etcd, "/v3/kv/put", { body: put, headers })).text();
    assert.match(await putWith({ authorization: "Basic YTpi" }), /user name is empty/);
    assert.match(await putWith({ authorization: token }), /revision/);
    assert.match(await putWith({ authorization: "Bearer app", "grpc-metadata-token": token }), /revision/);
  });

  it("limits the size of a request, also without a Content-Length", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const large = JSON.stringify({ key: "k", value: "v".repeat(1_600_000) });
    assert.match(await (await post(etcd, "/v3/kv/put", { body: large })).text(), /request is too large/);

    const headers = { "content-length": "100000000" };
    assert.equal((await post(etcd, "/v3/kv/put", { body: put, headers })).status, 413);

    const body = new ReadableStream({ pull: (source) => source.enqueue(Buffer.alloc(17 * 2 ** 20, " ")) });
    assert.equal((await post(etcd, "/v3/kv/put", { body, duplex: "half" })).status, 413);
  });

  it("rejects a body that is shorter than its Content-Length", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const headers = { "content-length": `${put.length + 1}` };
    for (const [path, body] of [
      ["kv/txn", null],
      ["kv/txn", ""],
      ["kv/put", put.slice(0, 10)],
      ["watch", ""],
    ] as const) {
      const response = await post(etcd, `/v3/${path}`, { headers, body });
      const text = await response.text().catch(String);
      assert.match(text, /Content-Length is 24: mount etcd.fetch before any body parser/, path);
      if (path !== "watch") assert.equal(response.status, 400);
    }
    assert.equal(await etcd.client.kv.get("k"), undefined);

    assert.equal((await post(etcd, "/v3/kv/put", { headers, body: `${put} ` })).status, 200);
  });

  it("holds back a watch that is not read, and loses no event", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const events = await post(etcd, "/v3/watch", { body: watch });
    const other = readUntil(await post(etcd, "/v3/watch", { body: watch }), "last");
    for (let at = 0; at < 40; at++) await etcd.client.kv.put("k", "v".repeat(500_000));
    await etcd.client.kv.put("k", "last");
    await other;
    const unreadEvents = gaugeOf(etcd, "etcd_debugging_mvcc_events_total") - 41;
    assert.ok(unreadEvents < 30, `${unreadEvents} events are queued`);
    assert.ok(keptBytesOf(etcd) > 0);

    assert.equal((await readUntil(events, "last")).match(/"mod_revision"/g)?.length, 41);
  });

  it("ends a watch when its request is aborted", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const caller = new AbortController();
    const events = await post(etcd, "/v3/watch", { body: watch, signal: caller.signal });
    assert.equal(watchersOf(etcd), 1);

    caller.abort();
    await assert.rejects(events.text(), { name: "AbortError" });
    await eventually("all is released", () => watchersOf(etcd) === 0 && keptBytesOf(etcd) === 0);
    assert.equal((await post(etcd, "/v3/kv/put", { body: put, signal: caller.signal })).status, 499);
  });

  it("reports a stop to open and later requests", slow, async () => {
    const etcd = await Etcd.start({ memory: true });
    const stalled = post(etcd, "/v3/kv/put", { body: new ReadableStream(), duplex: "half" });
    const events = await post(etcd, "/v3/watch", { body: watch });
    await etcd.close();

    assert.match(await events.text(), /server stopped/);
    assert.equal((await stalled).status, 503);
    assert.equal((await post(etcd, "/v3/kv/put", { body: put })).status, 503);
  });
});
