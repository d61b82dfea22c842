/** What a container imposes on the binary. The `docker` suite repeats these cases under a real engine. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { killOnExit } from "../../framework/exec.ts";
import { postJson } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand, startFromSource } from "../../framework/source-server.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-container-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const asProcessOne = ["--user", "--map-root-user", "--pid", "--kill-child", "--mount-proc"];
const hasNamespaces = spawnSync("unshare", [...asProcessOne, "true"]).status === 0;

describe("a command that is process 1", { skip: !hasNamespaces && "needs Linux's user namespaces" }, () => {
  const watch = "ctl --dial-timeout=10m watch key";
  const registeringProxy =
    "grpc-proxy start --listen-addr=127.0.0.1:0 --resolver-prefix=proxies --resolver-ttl=60";

  for (const [line, signal, expectedStatus] of [
    [watch, "SIGINT", 130],
    [watch, "SIGTERM", 143],
    [registeringProxy, "SIGTERM", 0],
  ] as const) {
    it(`exits on ${signal} while it waits for a server: ${line}`, { timeout: 60_000 }, async () => {
      const port = await freePort();
      const silentServer = createServer().listen(port, "127.0.0.1").unref();

      const { binary, leadingArgs = [] } = sourceCommand();
      const args = [...line.split(" "), `--endpoints=127.0.0.1:${port}`];
      const parent = spawn("unshare", [...asProcessOne, binary, ...leadingArgs, ...args], {
        stdio: "ignore",
      });
      killOnExit(parent);
      const exited = once(parent, "exit");
      const [connection] = await once(silentServer, "connection");
      connection.on("error", () => {}).unref();

      const pid = Number(readFileSync(`/proc/${parent.pid}/task/${parent.pid}/children`, "utf8"));
      assert.ok(pid > 1);
      process.kill(pid, signal);
      assert.deepEqual(await exited, [expectedStatus, null]);

      connection.destroy();
      silentServer.close();
    });
  }
});

it("the memory backend starts without a temporary directory", { timeout: 120_000 }, async () => {
  const env = { ...cleanEnvironment(), TMPDIR: join(dir, "missing") };
  const server = await startFromSource({ dir, env, flags: ["--storage-backend=memory"] });
  await postJson(server.clientPort, "/v3/kv/put", { key: btoa("key") });
  await server.stop();
  assert.doesNotMatch(server.log(), /"level":"fatal"/);
});
