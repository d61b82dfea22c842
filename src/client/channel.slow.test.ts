import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { freePort } from "../../test/framework/ports.ts";

const script = fileURLToPath(new URL("./testing/waiting-call.ts", import.meta.url));

describe("a call without a deadline", () => {
  it("keeps the process alive until the server is reachable", async () => {
    const port = await freePort();
    const deno = process.versions["deno"] === undefined ? [] : ["run", "-A", "--no-check"];
    const child = spawn(process.execPath, [...deno, script, `127.0.0.1:${port}`], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const exited = once(child, "exit").then(() => "the process exited");
    await once(child.stdout, "data");
    const server = createServer().listen(port, "127.0.0.1");
    const connected = once(server, "connection").then(([socket]) => {
      socket.destroy();
      return "the process reconnected";
    });
    assert.equal(await Promise.race([exited, connected]), "the process reconnected");
    child.kill();
    await exited;
    server.close();
  });
});
