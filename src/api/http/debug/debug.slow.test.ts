import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { cpuProfile, heapSnapshot } from "../../../runtime/process/profiles.ts";
import { startTestApp, type TestApp } from "../testing/test-app.ts";

describe("/debug", () => {
  let app: TestApp;
  before(async () => {
    app = await startTestApp({
      variables: { "b.c": () => ({ d: 1 }), a: () => ["x"] },
      profiles: async () => ({
        cpu: cpuProfile,
        heap: heapSnapshot,
        commandLine: () => ["etcd", "--name=a"],
      }),
    });
  });
  after(() => app?.stop());
  const get = (path: string) => fetch(app.url + path);

  it("/vars serves variables in Go's expvar format", async () => {
    const response = await get("/debug/vars");
    assert.equal(response.headers.get("content-type"), "application/json; charset=utf-8");
    assert.equal(await response.text(), '{\n"a": ["x"],\n"b.c": {"d":1}\n}\n');
  });

  it("/pprof/profile takes one CPU profile at a time", async () => {
    const profiling = get("/debug/pprof/profile?seconds=0.5");
    // The first profile has started once a second one is rejected.
    let rejected = await get("/debug/pprof/profile?seconds=0.001");
    while (rejected.status === 200) rejected = await get("/debug/pprof/profile?seconds=0.001");
    assert.equal(rejected.status, 500);
    assert.match(await rejected.text(), /cpu profiling already in use/);
    // Keep the server busy, so that the profile has samples.
    let isDone = false;
    void profiling.then(() => {
      isDone = true;
    });
    while (!isDone) await get("/debug/vars");
    const response = await profiling;
    assert.match(response.headers.get("content-disposition") ?? "", /etclite\.cpuprofile/);
    const profile = JSON.parse(await response.text());
    assert.ok(profile.nodes.length > 0 && profile.endTime > profile.startTime);
    assert.equal((await get("/debug/pprof/profile?seconds=x")).status, 400);
  });

  it("/pprof/heap returns a complete heap snapshot", async () => {
    const snapshot = JSON.parse(await (await get("/debug/pprof/heap")).text());
    assert.ok(snapshot.snapshot.node_count > 1000);
    assert.equal(
      snapshot.nodes.length,
      snapshot.snapshot.node_count * snapshot.snapshot.meta.node_fields.length,
    );
  });

  it("/pprof/ sends profiles that exceed the budget of connections without an identity", async () => {
    const text = "x".repeat(48 * 1024 * 1024);
    const heap = () => new ReadableStream({ start: (out) => [out.enqueue(Buffer.from(text)), out.close()] });
    const large = await startTestApp({
      profiles: async () => ({ cpu: async () => text, heap, commandLine: () => [] }),
    });
    try {
      for (const name of ["heap", "profile"]) {
        const response = await fetch(`${large.url}/debug/pprof/${name}`);
        assert.equal((await response.arrayBuffer()).byteLength, text.length);
      }
    } finally {
      await large.stop();
    }
  });

  it("/pprof/ lists the supported profiles and explains the unsupported ones", async () => {
    assert.match(await (await get("/debug/pprof/")).text(), /href="profile\?seconds=30"/);
    assert.equal(await (await get("/debug/pprof/cmdline")).text(), "etcd\0--name=a");
    const goroutines = await get("/debug/pprof/goroutine?debug=1");
    assert.equal(goroutines.status, 404);
    assert.match(await goroutines.text(), /no goroutines/);
  });

  it("/pprof/ is disabled by default", async () => {
    const plain = await startTestApp();
    for (const path of ["/debug/pprof/", "/debug/pprof/profile?seconds=1", "/debug/pprof/heap"]) {
      assert.equal((await fetch(plain.url + path)).status, 404);
    }
    await plain.stop();
  });
});
