/** Who becomes a guest, and what a guest can do. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as fs from "node:fs";
import { connect, createServer } from "node:net";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { lockDir } from "../../runtime/files/dir-lock.ts";
import { Etcd, type EtcdOptions } from "../index.ts";
import { newDataDir, newDir, StoreProcess } from "../testing/store-process.ts";
import type { HolderRecord } from "./processes-dir.ts";

const slow = { timeout: 120_000 };
const posix = { ...slow, skip: process.platform === "win32" && "needs POSIX" };
const linux = { ...slow, skip: process.platform !== "linux" && "needs /proc" };

const recordPath = (dataDir: string) => join(dataDir, "processes", "holder");
const recordOf = (dataDir: string): HolderRecord => JSON.parse(fs.readFileSync(recordPath(dataDir), "utf8"));

const post = (path: string, body: unknown, init: RequestInit = {}) =>
  new Request(`http://app.example${path}`, { method: "POST", body: JSON.stringify(body), ...init });

describe("a start on a directory that is in use", () => {
  it("waits until a holder that cannot be shared has ended", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir, listenClientUrls: "http://127.0.0.1:0" });
    await holder.run('await kv.put("k", "v")');

    const start = Etcd.start({ dataDir, signal: new AbortController().signal });
    await holder.run("await etcd.close()");
    await using etcd = await start;
    assert.equal((await etcd.client.kv.get("k"))?.value, "v");
  });

  it("does not take a new holder for one in another container", posix, async () => {
    const dataDir = newDataDir();
    await using killed = await StoreProcess.start({ dataDir });
    await killed.kill();

    // Other settings keep the two starts of this thread apart, so that they race for the directory.
    const lines: string[] = [];
    const cancel = new AbortController();
    const options = { dataDir, signal: cancel.signal, logLevel: "info" } as const;
    const onLog = (line: unknown) => void lines.push(JSON.stringify(line));
    const starts = [1, 2].map((maxTxnOps) => Etcd.start({ ...options, maxTxnOps, onLog }));

    await using _holder = await Promise.race(starts);
    cancel.abort();
    await Promise.allSettled(starts);
    assert.match(lines.join(), /waiting for the data directory/);
    assert.doesNotMatch(lines.join(), /cannot be reached/);
  });

  it("ends its wait with its signal, and leaves no file", slow, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir });
    const before = fs.readdirSync(join(dataDir, "processes"));

    const signal = AbortSignal.timeout(300);
    await assert.rejects(Etcd.start({ dataDir, maxTxnOps: 1, signal }), (error) => error === signal.reason);
    assert.deepEqual(fs.readdirSync(join(dataDir, "processes")), before);
  });

  it("fails after 15 s, and names the holder and the reason", linux, async () => {
    async function rejects(own: EtcdOptions, other: EtcdOptions, reason: string, isStopped = false) {
      const dataDir = newDataDir();
      await using holder = await StoreProcess.start({ dataDir, ...other });
      if (isStopped) holder.signal("SIGSTOP");

      const message = new RegExp(`${reason}.*\\(process ${holder.pid}\\)$`);
      await assert.rejects(StoreProcess.start({ dataDir, ...own }), { name: "DirInUseError", message });
    }

    async function rejectsBesideTool() {
      const dataDir = newDataDir();
      await (await Etcd.start({ dataDir })).close();
      const lock = await lockDir(join(dataDir, "member"));

      const message = new RegExp(`its tools.*accept no guests.*\\(process ${process.pid}\\)$`);
      await assert.rejects(StoreProcess.start({ dataDir }), { message }).finally(lock.release);
    }

    const port = { listenClientUrls: "http://127.0.0.1:0" };
    await Promise.all([
      rejects({}, { backupTo: newDir() }, "another value for backupTo;"),
      rejects({}, port, "it has listeners or a cluster"),
      rejects(port, {}, "this start has listeners or a cluster"),
      rejects({}, {}, "blocked or still starting", true),
      rejectsBesideTool(),
    ]);
  });

  it("attaches through a link, with options that mean the same", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir, backupDelayMs: "5s", logLevel: "debug" });
    fs.symlinkSync(dataDir, `${dataDir}.link`);

    await using etcd = await Etcd.start({ dataDir: `${dataDir}.link`, backupDelayMs: 5000, maxTxnOps: 128 });
    await etcd.client.kv.put("k", "v");
    assert.equal(await holder.run('return (await kv.get("k")).value'), "v");
  });

  it("attaches to a holder that has lost its locks", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await holder.run(`
      for (const dir of ["member", "processes"]) {
        fs.readFileSync(${JSON.stringify(dataDir)} + "/" + dir + "/lock");
        fs.rmSync(${JSON.stringify(dataDir)} + "/" + dir + "/lock.pid");
      }`);

    await using guest = await StoreProcess.start({ dataDir });
    assert.equal(await guest.isHolder(), false);
  });

  it("attaches after the holder's socket was removed", posix, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir });
    fs.rmSync(dirname(recordOf(dataDir).address!), { recursive: true });

    await using guest = await StoreProcess.start({ dataDir });
    assert.equal(await guest.isHolder(), false);
  });

  it("attaches although the temporary directory's path is too long for a socket", posix, async () => {
    const dataDir = newDataDir();
    const TMPDIR = join(newDir(), "t".repeat(110));
    fs.mkdirSync(TMPDIR);
    await using _holder = await StoreProcess.start({ dataDir }, { env: { TMPDIR } });
    assert.ok(!recordOf(dataDir).address!.startsWith(TMPDIR));

    await using guest = await StoreProcess.start({ dataDir });
    assert.equal(await guest.isHolder(), false);
  });

  it("elects one holder among simultaneous starts", slow, async () => {
    const dataDir = newDataDir();
    const started = await Promise.all([1, 2, 3, 4].map(() => StoreProcess.start({ dataDir })));
    const roles = await Promise.all(started.map((each) => each.isHolder()));
    await Promise.all(started.map((each) => each.kill()));
    assert.deepEqual(roles.sort(), [false, false, false, true]);
  });
});

describe("a start", () => {
  it("on a copy of a directory does not attach to the original", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    const copy = `${dataDir}.copy`;
    fs.cpSync(join(dataDir, "processes"), join(copy, "processes"), { recursive: true });

    await using etcd = await Etcd.start({ dataDir: copy });
    await etcd.client.kv.put("k", "v");
    assert.equal(await holder.run('return kv.count("k")'), 0);

    await using guest = await StoreProcess.start({ dataDir });
    assert.equal(await guest.isHolder(), false);
  });

  it("does not attach to the holder of another store that its record names", slow, async () => {
    const [dataDir, otherDir] = [newDataDir(), newDataDir()];
    await (await StoreProcess.start({ dataDir })).kill();
    await using _other = await StoreProcess.start({ dataDir: otherDir });

    const record = { ...recordOf(dataDir), address: recordOf(otherDir).address };
    fs.writeFileSync(recordPath(dataDir), JSON.stringify(record));
    await using next = await StoreProcess.start({ dataDir });
    assert.equal(await next.isHolder(), true);
  });

  it("tries again if the holder drops its second socket", posix, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir });
    const record = recordOf(dataDir);

    // A holder without a free descriptor closes a connection at once.
    let count = 0;
    const relay = createServer((socket) => {
      count++;
      if (count === 2) socket.destroy();
      else pipeline(socket, connect(record.address!), socket, () => {});
    });
    const address = join(dirname(record.address!), "relay");
    await once(relay.listen(address), "listening");
    fs.writeFileSync(recordPath(dataDir), JSON.stringify({ ...record, address }));

    await using guest = await StoreProcess.start({ dataDir }).finally(() => relay.close());
    assert.equal(await guest.run('return kv.put("k", "v")'), 2);
  });

  it("attaches to a holder whose first attempt to record its address has failed", slow, async () => {
    const dataDir = newDataDir();
    fs.mkdirSync(recordPath(dataDir), { recursive: true });
    await using _holder = await StoreProcess.start({ dataDir });

    fs.rmdirSync(recordPath(dataDir));
    await using guest = await StoreProcess.start({ dataDir });
    assert.equal(await guest.isHolder(), false);
  });

  it("does not connect to a socket that others can reach", posix, async () => {
    const dataDir = newDataDir();
    await (await StoreProcess.start({ dataDir })).kill();
    const address = recordOf(dataDir).address!;
    assert.equal(fs.statSync(dirname(address)).mode & 0o777, 0o700);

    if (process.geteuid!() === 0) fs.chownSync(dirname(address), 65_534, 65_534);
    else fs.chmodSync(dirname(address), 0o755);
    fs.rmSync(address);
    let connections = 0;
    const impostor = createServer(() => connections++).listen(address);
    await once(impostor, "listening");

    try {
      await using next = await StoreProcess.start({ dataDir });
      assert.deepEqual([await next.isHolder(), connections], [true, 0]);
    } finally {
      impostor.close();
      fs.rmSync(dirname(address), { recursive: true });
    }
  });

  it("removes the socket of a holder that was killed, and a close removes its own", posix, async () => {
    const dataDir = newDataDir();
    await (await StoreProcess.start({ dataDir })).kill();
    const addresses = [recordOf(dataDir).address!];

    const etcd = await Etcd.start({ dataDir });
    addresses.push(recordOf(dataDir).address!);
    await etcd.close();
    assert.deepEqual(addresses.map(dirname).filter(fs.existsSync), []);
    assert.deepEqual(fs.readdirSync(join(dataDir, "processes")).sort(), ["lock", "lock.pid"]);
  });

  it("serves alone if it cannot share", slow, async () => {
    const dataDir = newDataDir();
    fs.mkdirSync(dataDir);
    fs.writeFileSync(join(dataDir, "processes"), "");

    const lines: string[] = [];
    await using etcd = await Etcd.start({ dataDir, onLog: (line) => lines.push(line) });
    await using _lock = await etcd.client.lock("lock");
    assert.match(lines.join("\n"), /other processes cannot share this store/);
  });
});

describe("several instances in one thread", () => {
  it("share one owner, and keep the store open until the last has closed", slow, async () => {
    const dataDir = newDataDir();
    await using app = await StoreProcess.start({ dataDir });
    await app.run(`
      globalThis.reloads = [];
      for (let count = 0; count < 100; count++) reloads.push(await Etcd.start({ dataDir: ${JSON.stringify(dataDir)} }));`);
    assert.equal(fs.readdirSync(join(dataDir, "processes")).length, 4);

    await app.run("await etcd.close()");
    assert.equal(
      await app.run('return (await etcd.fetch(new Request("http://localhost/health"))).status'),
      503,
    );
    assert.equal(await app.run('return reloads[99].client.kv.put("k", "v")'), 2);

    await app.run("await Promise.all(reloads.map((each) => each.close()))");
    assert.equal(fs.existsSync(recordPath(dataDir)), false);
  });
});

describe("starts that overlap in one thread", () => {
  it("share one role", slow, async () => {
    const dataDir = newDataDir();
    const instances = await Promise.all([1, 2, 3].map(() => Etcd.start({ dataDir })));
    try {
      for (const etcd of instances) assert.match(etcd.metrics(), /etcd_server_has_leader/);
    } finally {
      await Promise.all(instances.map((etcd) => etcd.close()));
    }
  });

  it("make no further attempts once their time is over", slow, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir, maxTxnOps: 1 });
    await using starter = new StoreProcess();

    // Each search logs its obstacle once, and the first line lets a minute pass.
    const outcome = await starter.run(`
      const now = performance.now.bind(performance);
      let searches = 0;
      const onLog = () => {
        searches++;
        performance.now = () => now() + 60_000;
      };
      const start = () => Etcd.start({ dataDir: ${JSON.stringify(dataDir)}, onLog });
      const errors = await Promise.all([1, 2, 3].map(() => start().catch(String)));
      return { searches, named: errors.filter((error) => error.includes("maxTxnOps")).length };`);
    assert.deepEqual(outcome, { searches: 1, named: 3 });
  });

  it("each end with their own signal", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir, maxTxnOps: 1 });
    const waiting = Promise.withResolvers<string>();
    const cancels = [1, 2, 3].map(() => new AbortController());
    const starts = cancels.map(({ signal }) => Etcd.start({ dataDir, signal, onLog: waiting.resolve }));
    await waiting.promise;

    for (const at of [1, 0]) {
      cancels[at]!.abort(new Error(`start ${at}`));
      await assert.rejects(starts[at]!, { message: `start ${at}` });
    }

    await holder.kill();
    await using etcd = await starts[2]!;
    assert.equal(await etcd.client.kv.put("k", "v"), 2);
  });
});

describe("the `fetch` of a guest", () => {
  it("responds as the holder's does", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });
    assert.throws(() => etcd.metrics(), /\/metrics/);

    const put = { key: btoa("k"), value: btoa("v".repeat(1_000_000)) };
    const foreign = await etcd.fetch(
      post("/v3/kv/put", put, { headers: { origin: "http://other.example" } }),
    );
    assert.deepEqual([foreign.status, await holder.run('return kv.count("k")')], [403, 0]);
    await foreign.text();

    await (await etcd.fetch(post("/v3/kv/put", put))).text();
    const range = await (await etcd.fetch(post("/v3/kv/range", { key: put.key }))).json();
    assert.equal((range as { kvs: (typeof put)[] }).kvs[0]!.value, put.value);

    for (const path of ["/debug/vars", "/version", "/missing"]) {
      const describe = "async (response) => [response.status, [...response.headers], await response.text()]";
      const url = `http://app.example${path}`;
      const expected = await holder.run(`return etcd.fetch(new Request("${url}")).then(${describe})`);
      const response = await etcd.fetch(new Request(url));
      assert.deepEqual([response.status, [...response.headers], await response.text()], expected);
    }

    const consumed = post("/v3/kv/put", put);
    consumed.body!.getReader();
    await assert.rejects(etcd.fetch(consumed), TypeError);
  });

  it("streams a watch to a slow reader, and cancels it", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });
    const watchers = () =>
      holder.run<string>("return /^etcd_debugging_mvcc_watcher_total (.*)/m.exec(etcd.metrics())[1]");

    const response = await etcd.fetch(post("/v3/watch", { create_request: { key: btoa("k") } }));
    await eventually("the watch", async () => (await watchers()) === "1");
    await holder.run('for (let count = 0; count < 20; count++) await kv.put("k", "x".repeat(200_000))');

    let text = "";
    for await (const chunk of response.body!) {
      text += Buffer.from(chunk).toString();
      if (text.includes('"version":"20"')) break;
    }
    assert.equal(text.match(/"version":/g)?.length, 20);
    await eventually("the end of the watch", async () => (await watchers()) === "0");
  });

  it("fails no request when the holder closes", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });

    let isClosed = false;
    let count = 0;
    const writers = [1, 2, 3, 4].map(async () => {
      while (!isClosed) {
        const response = await etcd.fetch(post("/v3/kv/put", { key: btoa("k") }));
        assert.equal(response.status, 200, await response.text());
        count++;
      }
    });
    await holder.run("await etcd.close()");
    isClosed = true;
    await Promise.all(writers);
    assert.equal((await etcd.client.kv.get("k"))?.version, count);
  });
});
