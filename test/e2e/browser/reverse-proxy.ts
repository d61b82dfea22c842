/** Tests the console behind nginx, with the configuration of docs/clients/console.md and a Basic login. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { killOnExit } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { skip } from "../../framework/report.ts";
import { base64, button, type ConsoleSuite, logIn, pressInDialog } from "./console-page.ts";
import { checkEach, type Scene } from "./own-server.ts";
import { secure } from "./sessions.ts";

export const checkReverseProxy = (suite: ConsoleSuite) =>
  checkEach(suite, { "proxy: the console works behind nginx, under a path prefix": behindNginx });

/** Resolves to the proxy's origin, and a function that stops it. */
async function startNginx({ suite, server }: Scene) {
  const port = await freePort();
  const location = new CodeBlocks("docs/clients/console.md").take("proxy_pass");
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (use) => `${use}_temp_path ${use};`,
  );
  writeFileSync(join(suite.dir, "nginx.users"), "guest:{PLAIN}door\n");
  writeFileSync(
    join(suite.dir, "nginx.conf"),
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(" ")}
      server {
        listen 127.0.0.1:${port}; auth_basic proxy; auth_basic_user_file nginx.users;
        ${location.replace("http://127.0.0.1:2379", server.url)}
      }
    }`,
  );

  const child = spawn("nginx", ["-p", suite.dir, "-c", "nginx.conf", "-e", "stderr"], { stdio: "inherit" });
  killOnExit(child);
  const exited = once(child, "exit");
  const origin = `http://127.0.0.1:${port}`;
  await eventually("nginx listens", () =>
    fetch(`${origin}/etcd/console`).then(
      ({ headers }) => headers.get("www-authenticate") === 'Basic realm="proxy"',
      () => false,
    ),
  );
  const stop = async () => {
    child.kill();
    await exited;
  };
  return { origin, stop };
}

async function behindNginx(scene: Scene): Promise<void> {
  if (spawnSync("nginx", ["-v"]).error) skip("nginx is not installed");
  const post = await secure(scene);
  const { origin, stop } = await startNginx(scene);
  const context = await scene.suite.browser.newContext({
    httpCredentials: { username: "guest", password: "door" },
  });
  try {
    const page = await context.newPage();
    const outside: string[] = [];
    page.on(
      "request",
      (request) => request.url().startsWith(`${origin}/etcd/`) || outside.push(request.url()),
    );
    let frameCount = 0;
    page.on("websocket", (socket) => socket.on("framereceived", () => frameCount++));

    await page.goto(`${origin}/etcd/console#/keys/secret/db`);
    await logIn(page, "root", "secret");
    await page.locator("pre", { hasText: "hunter2" }).waitFor();
    await post("kv/put", { key: base64("secret/db"), value: base64("live") });
    await page.locator("pre", { hasText: "live" }).waitFor();
    await eventually("a watch uses a WebSocket", () => frameCount > 0);
    await button(page, "History").click();
    await page.getByRole("cell", { name: "hunter2" }).waitFor();

    // By default, nginx rejects a request above 1 MiB.
    const chooser = page.waitForEvent("filechooser");
    await button(page, "Import").click();
    const buffer = Buffer.from(JSON.stringify({ keys: { large: "x".repeat(1_200_000) } }));
    await (await chooser).setFiles({ name: "large.json", mimeType: "application/json", buffer });
    await pressInDialog(page, "Import");
    await page.getByText("Imported 1 key.").waitFor();

    await page.getByRole("link", { name: "Metrics" }).click();
    await page.locator('path.line[d*="L"]').first().waitFor({ state: "attached" });
    assert.deepEqual(outside, []);
  } finally {
    await context.close();
    await stop();
  }
}
