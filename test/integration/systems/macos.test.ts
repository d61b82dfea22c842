import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { sqliteDriver } from "../../../src/runtime/sqlite/sqlite-driver.ts";
import { corruptText, databaseOf } from "../../framework/corrupt-files.ts";
import { canImitate } from "../../framework/systems/imitate.ts";
import { ImitatedHost } from "./imitated-host.ts";

describe("on an imitation of macOS", { skip: !canImitate && "needs Bun on Linux" }, () => {
  it("a lossless repair after a clean shutdown and a check keeps the revision", async (t) => {
    const host = new ImitatedHost("macos", t);
    const { server, client } = await host.start();
    await client.put("key", "intact value");
    await server.stop();

    corruptText(databaseOf(server.dataDir), "intact value");
    assert.equal((await host.run("utl", "check", "--data-dir", server.dataDir)).status, 1);
    const { status, stdout, stderr } = await host.run("utl", "repair", "--data-dir", server.dataDir);
    assert.equal(status, 0, stderr);
    assert.match(stdout, /revision 2\b/);
    assert.doesNotMatch(stdout, /\b10000000\d\d\b/);
  });

  for (const ending of ["stop", "kill"]) {
    it(`a store from Linux is intact after a ${ending}`, async (t) => {
      const host = new ImitatedHost("macos", t);
      const { server, client } = await host.startOnLinux();
      await client.put("key", "value");
      await server[ending as "stop" | "kill"]();

      const { status, stdout } = await host.run("utl", "check", "--data-dir", server.dataDir);
      assert.equal(status, 0, stdout);
      assert.equal(existsSync(`${databaseOf(server.dataDir)}-wal`), ending === "kill");
    });
  }

  it("the drive's cache is flushed after each of SQLite's syncs", async (t) => {
    const host = new ImitatedHost("macos", t);
    const first = await host.startOnLinux();
    await first.client.put("key", "value");
    await first.server.stop();

    // The next put rebuilds this row from `log`, in a transaction that SQLite syncs itself.
    const db = (await sqliteDriver()).open(databaseOf(first.server.dataDir), { readOnly: false });
    db.exec("UPDATE cur SET record = zeroblob(length(record))");
    db.close();

    const trace = join(host.dir, "trace");
    host.env["SYNC_TRACE"] = trace;
    const { server, client } = await host.start();
    await eventually("the put succeeds", () => client.put("key", "later").then(() => true), despiteErrors);
    await server.stop();

    const ofStore = readFileSync(trace, "utf8")
      .match(/^\w+ store(\.db)?$/gm)!
      .join("\n");
    for (const cause of ["checkpoint", "commit"])
      assert.ok(ofStore.includes(cause), `no ${cause} was synced`);
    assert.doesNotMatch(ofStore, /^(checkpoint|commit).*$(?!\nflush)/m);
  });

  it("a server under nohup survives SIGHUP", async (t) => {
    const { server, client } = await new ImitatedHost("macos", t).start(["nohup"]);
    server.signal("SIGHUP");
    await client.put("key", "value");
    assert.equal(server.exit, undefined);
  });

  it("`etclite run` passes SIGHUP to its command", async (t) => {
    const host = new ImitatedHost("macos", t);
    const script = "trap 'exit 7' HUP; kill -HUP $PPID; while kill -0 $PPID; do sleep 0.1; done";
    assert.equal((await host.run("run", "--", "sh", "-c", script)).status, 7);
  });
});
