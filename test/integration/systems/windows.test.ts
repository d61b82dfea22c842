import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { corruptText, databaseOf, simulateReboot } from "../../framework/corrupt-files.ts";
import { exec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { canImitate } from "../../framework/systems/imitate.ts";
import { ImitatedHost } from "./imitated-host.ts";

const events = { "Ctrl+Break": "SIGQUIT", "the closing of the console": "SIGHUP" } as const;

describe("on an imitation of Windows", { skip: !canImitate && "needs Bun on Linux" }, () => {
  it("a member repairs a corrupt row", async (t) => {
    const host = new ImitatedHost("windows", t);
    const first = await host.startOnLinux();
    await first.client.put("key", "intact value");
    await first.server.stop();
    corruptText(databaseOf(first.server.dataDir), "intact value");
    await simulateReboot(databaseOf(first.server.dataDir));

    const { server, client } = await host.start();
    await server.logged(/"repaired the database"/);
    await eventually(
      "the value is readable",
      async () => (await client.get("key")) === "intact value",
      despiteErrors,
    );
  });

  for (const [event, signal] of Object.entries(events)) {
    it(`a server shuts down gracefully on ${event}`, async (t) => {
      const { server } = await new ImitatedHost("windows", t).start();
      server.signal(signal);
      assert.deepEqual(await server.exited, { status: 0, signal: null });
      assert.equal(existsSync(`${databaseOf(server.dataDir)}-wal`), false);
    });

    it(`a command removes its temporary directory and ends on ${event}`, async (t) => {
      const { dir, env } = new ImitatedHost("windows", t);
      const script = `
        import { withTemporaryDir } from "./src/runtime/files/temporary-dir.ts";
        await withTemporaryDir(process.argv[1], async () => {
          Bun.spawnSync(["sh", "-c", "kill -s ${signal.slice(3)} $PPID"]);
          await Bun.sleep(600_000);
        });`;
      const args = ["--eval", script, join(dir, "copy-")];
      const { stderr, timedOut } = await exec(process.execPath, args, { cwd: repository, env });
      assert.deepEqual([stderr, timedOut, readdirSync(dir)], ["", false, []]);
    });
  }
});
