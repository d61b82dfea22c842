/** Opens the console and the browser client in Chromium, below the prefix of a Hono application. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { launchChromium } from "../../e2e/browser/chromium.ts";
import { logIn } from "../../e2e/browser/console-page.ts";
import { projectWith } from "../../framework/npm-package.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { deno, fetchBinary, node } from "../../framework/runtimes.ts";
import { Service } from "./examples.ts";

/** Both the application and the store require a password. Each runtime uses its own HTTP server. */
const application = `import { readFileSync } from "node:fs";
import { Etcd } from "etclite";
import { auth } from "etclite/methods";
import { Hono } from "hono";
import { basicAuth } from "hono/basic-auth";
import { compress } from "hono/compress";
import { mount } from "hono/mount";

const etcd = await Etcd.start({ dataDir: "app.etcd", bcryptCost: 4 });
await etcd.client.kv.put("greeting", "hello");
await etcd.client.raw.unary(auth.userAdd, { name: "root", password: "of the store" });
await etcd.client.raw.unary(auth.userGrantRole, { user: "root", role: "root" });
await etcd.client.raw.unary(auth.authEnable, {});

const script = readFileSync("node_modules/etclite/dist/npm/library/client-browser.js", "utf8");
const app = new Hono();
app.get("/client.js", (context) => context.body(script, 200, { "Content-Type": "text/javascript" }));
app.get("/metrics", (context) => context.text(etcd.metrics()));
app.use("/admin/*", compress(), basicAuth({ username: "admin", password: "secret" }));
app.all("/admin/etcd/*", mount(etcd.fetch));

const port = Number(process.env.PORT);
const ready = () => console.log("ready");
if (globalThis.Bun) ready(Bun.serve({ port, fetch: app.fetch, idleTimeout: 0 }));
else if (globalThis.Deno) Deno.serve({ port, onListen: ready }, app.fetch);
else (await import("@hono/node-server")).serve({ port, fetch: app.fetch }, ready);
`;

/** Evaluates to the value that a watch has received. */
const pageScript = `import("/client.js").then(async ({ connect }) => {
  const user = { name: "root", password: "of the store" };
  const client = await connect({ endpoints: [location.origin + "/admin/etcd"], user });
  const watcher = await client.watch("greeting");
  const lock = await client.lock("job");
  await client.kv.put("greeting", "from the page");
  await lock.release();
  for await (const { kv } of watcher) return kv.value;
})`;

export async function checkMounted(report: Report): Promise<void> {
  const commands = {
    Node: [await fetchBinary(node)],
    Bun: [process.execPath],
    Deno: [await fetchBinary(deno), "run", "-A"],
  };
  for (const [name, command] of Object.entries(commands)) {
    for (const major of [4, 5]) {
      const check = () => checkRuntime(command, `hono@${major}`);
      await report.check(`mounted in Hono ${major} on ${name}`, check, 300_000);
    }
  }
}

async function checkRuntime([command, ...args]: readonly string[], hono: string): Promise<void> {
  const cwd = await projectWith(hono, "@hono/node-server@2");
  writeFileSync(join(cwd, "app.mjs"), application);
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  using app = new Service(command!, [...args, "app.mjs"], cwd, { PORT: String(port) });
  await app.prints(/ready/);
  assert.equal((await fetch(`${url}/admin/etcd/health`)).status, 401);

  const browser = await launchChromium();
  try {
    await usePage(await browser.newPage({ httpCredentials: { username: "admin", password: "secret" } }), url);
  } finally {
    await browser.close();
  }

  const metrics = async () => (await fetch(`${url}/metrics`)).text();
  await eventually("the watches end", async () =>
    /^etcd_debugging_mvcc_watcher_total 0$/m.test(await metrics()),
  );
  assert.doesNotMatch(app.output, /error/i);
}

async function usePage(page: Page, url: string): Promise<void> {
  const value = page.getByRole("region", { name: "Value" });
  await page.goto(`${url}/admin/etcd/console#/keys/greeting`);
  await logIn(page, "root", "of the store");
  await value.getByText("hello").waitFor();

  assert.equal(await page.evaluate(pageScript), "from the page");
  await value.getByText("from the page").waitFor();
}
