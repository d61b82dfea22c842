/** Runs the embedding guide's samples for Express and SvelteKit, and replaces them as a deployment does. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { mustExec } from "../../framework/exec.ts";
import { projectWith } from "../../framework/npm-package.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { deno, fetchBinary, node } from "../../framework/runtimes.ts";
import { Service } from "./examples.ts";
import { write } from "./reload.ts";

const timeoutMs = 600_000;
const guide = new CodeBlocks("docs/clients/embedding.md");
const authorization = `Basic ${btoa("admin:secret")}`;

const svelteKitPackages = [
  "@sveltejs/kit@3.7.0",
  "@sveltejs/adapter-node@6.0.6",
  "@sveltejs/vite-plugin-svelte@7.4.0",
  "svelte@5.64.0",
  "vite@8.4.6",
];

const viteConfig = `import adapterNode from "@sveltejs/adapter-node";
import { sveltekit } from "@sveltejs/kit/vite";
export default { plugins: [sveltekit({ adapter: adapterNode() })] };
`;

export async function checkFrameworks(report: Report): Promise<void> {
  const nodeBinary = await fetchBinary(node);
  const commands = [[nodeBinary], [process.execPath], [await fetchBinary(deno), "run", "-A"]];

  await report.check("frameworks: Express, on each runtime", () => checkExpress(commands), timeoutMs);
  await report.check(
    "frameworks: SvelteKit's production server, on each runtime",
    () => checkSvelteKit(nodeBinary, commands),
    timeoutMs,
  );
}

async function checkExpress(commands: readonly string[][]): Promise<void> {
  const cwd = await projectWith("express@5", "express-basic-auth@1", "@hono/node-server@2", "hono@5");
  write(cwd, { "express-app.mjs": guide.take("// express-app.mjs") });
  await deployInTurn(cwd, "express-app.mjs", commands);
}

async function checkSvelteKit(nodeBinary: string, commands: readonly string[][]): Promise<void> {
  const cwd = await projectWith(...svelteKitPackages);
  write(cwd, {
    "vite.config.js": viteConfig,
    "src/app.html": "<!doctype html>%sveltekit.head%<main>%sveltekit.body%</main>\n",
    "src/routes/+page.svelte": "<h1>Home</h1>\n",
    "src/hooks.server.js": guide.take("// hooks.server.js"),
    "src/store.mjs": new CodeBlocks("docs/clients/javascript-tooling.md").take("// store.mjs"),
    "src/auth.js": `export const isAdmin = ({ request }) => request.headers.get("authorization") === "${authorization}";\n`,
  });
  await mustExec(nodeBinary, ["node_modules/.bin/vite", "build"], { cwd, timeoutMs });
  await deployInTurn(cwd, "build/index.js", commands);
}

/** Each process must end by itself after SIGTERM, and the next one must find its write. */
async function deployInTurn(cwd: string, main: string, commands: readonly string[][]): Promise<void> {
  for (const [at, [command, ...args]] of commands.entries()) {
    const port = await freePort();
    const url = `http://127.0.0.1:${port}/etcd`;
    const env = { HOST: "127.0.0.1", PORT: String(port), ADMIN_PASSWORD: "secret" };
    using app = new Service(command!, [...args, main], cwd, env);
    const orFail = (waiting: Promise<unknown>) =>
      waiting.catch((error: Error) => assert.fail(`${command}: ${error.message}\n${app.output}`));

    const isDenied = async () => {
      const response = await fetch(`${url}/health`).catch(() => undefined);
      return response?.status === 401 || response?.status === 403;
    };
    await orFail(eventually("the application denies a stranger", isDenied, { timeoutMs: 120_000 }));
    await useStore(url, at);

    app.stop();
    await orFail(eventually("the process ends by itself", () => app.status === 0));
  }
}

async function useStore(url: string, earlierWrites: number): Promise<void> {
  const headers = { authorization, "content-type": "application/json" };
  const success = [
    { request_put: { key: "deployment", value: "new" } },
    { request_range: { key: "deployment" } },
  ];
  const body = JSON.stringify({ success });
  const txn = await fetch(`${url}/v3/kv/txn?keys=utf8`, { method: "POST", headers, body });
  assert.match(await txn.text(), new RegExp(`"version":"${earlierWrites + 1}","value":"new"`));

  const page = await fetch(`${url}/console`, { headers });
  assert.match(await page.text(), /<title>/);
}
