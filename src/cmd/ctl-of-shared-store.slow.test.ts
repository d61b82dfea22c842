/** `etclite ctl` with an endpoint `dir://PATH`. The package suite runs it as a process. */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { describe, it } from "node:test";
import { Etcd } from "../embed/index.ts";
import { Visitor } from "../embed/sharing/visitor.ts";
import { newDataDir, StoreProcess } from "../embed/testing/store-process.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { type CtlResult, ctl } from "./etcdctl/testing/run-ctl.ts";

const posix = { timeout: 120_000, skip: process.platform === "win32" && "needs POSIX" };
/** No time limit ends on a slow host. */
const timeouts = ["--dial-timeout=60s", "--command-timeout=60s"];

const ctlOf = (dataDir: string, ...words: string[]) =>
  ctl([`--endpoints=dir://${dataDir}`, ...timeouts, ...words], { connectStore: Visitor.connect });

function assertFails({ status, err }: CtlResult, message: RegExp): void {
  assert.match(err, message);
  assert.notEqual(status, 0);
}

describe("ctl with the data directory of a shared store", () => {
  it("reads and writes, whatever the settings of the holder", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir, maxTxnOps: 7 });

    assert.deepEqual(await ctlOf(dataDir, "put", "a", "1"), { status: 0, out: "OK\n", err: "" });
    assert.equal(await holder.run('return (await kv.get("a")).value'), "1");

    // This command closes one client, and then opens another.
    assert.equal((await ctlOf(dataDir, "endpoint", "health", "--cluster")).status, 0);
  });

  it("needs the store's authentication", posix, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir });
    await ctlOf(dataDir, "user", "add", "root:secret");
    await ctlOf(dataDir, "auth", "enable");

    assertFails(await ctlOf(dataDir, "put", "a", "1"), /pass --user/);
    assertFails(await ctlOf(dataDir, "--user=root:wrong", "put", "a", "1"), /authentication failed/);
    assert.equal((await ctlOf(dataDir, "--user=root:secret", "put", "a", "1")).out, "OK\n");
  });

  it("continues with the next holder, and never takes over", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    // The failure of its command ends the watch after the first event.
    const watch = ctlOf(dataDir, "watch", "--rev=1", "a", "--", "false");
    const isWatched = () =>
      holder.run<boolean>("return /^etcd_debugging_mvcc_watcher_total 1/m.test(etcd.metrics())");
    await eventually("the watch", isWatched);

    await holder.kill();
    const files = readdirSync(dataDir, { recursive: true });
    assertFails(await ctlOf(dataDir, "get", "a"), /no application .* has it open/);
    assert.deepEqual(readdirSync(dataDir, { recursive: true }), files);

    await using successor = await StoreProcess.start({ dataDir });
    await successor.run('await kv.put("a", "1")');
    assert.equal((await watch).out, "PUT\na\n1\n");
  });

  it("names a way out if it cannot connect", posix, async () => {
    const dataDir = newDataDir();
    assertFails(
      await ctlOf(dataDir, "get", "a"),
      /check that this path is its dataDir, start the application/,
    );
    assert.equal(existsSync(dataDir), false);
    assertFails(await ctlOf(dataDir, "--endpoints=localhost:1", "get", "a"), /must be the only endpoint/);

    {
      await using _withPort = await Etcd.start({ dataDir, listenClientUrls: "http://127.0.0.1:0" });
      assertFails(await ctlOf(dataDir, "get", "a"), /use its client URL/);
    }

    await using holder = await StoreProcess.start({ dataDir });
    holder.signal("SIGSTOP");
    assertFails(await ctlOf(dataDir, "--dial-timeout=100ms", "get", "a"), /blocked .* raise --dial-timeout/);
  });
});
