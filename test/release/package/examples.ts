/** Runs the examples and docs/test-runners.md as written, in a project that has the packed package installed. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdirSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { Etcd } from "../../../src/library/index.ts";
import { launchChromium } from "../../e2e/browser/chromium.ts";
import { CodeBlocks, sessionOf } from "../../support/document-session.ts";
import { exec, killOnExit, mustExec } from "../../support/exec.ts";
import { repository } from "../../support/paths.ts";
import type { Report } from "../../support/report.ts";
import { fetchBinary, node } from "../../support/runtimes.ts";

const timeoutMs = 600_000;

const expectedOutput = `serving up to 10 users
ignoring an invalid configuration: {"maxUsers":"many"}
serving up to 500 users
live instances: 10.0.0.1:80
live instances: 10.0.0.1:80, 10.0.0.2:80
live instances: 10.0.0.2:80
live instances: none
leader: worker-1
worker-1 wrote the schedule
worker-1 stops
leader: worker-2
worker-1 is no longer the leader
worker-2 wrote the schedule
`;

export async function checkExamples(cwd: string, report: Report): Promise<void> {
  const check = (name: string, run: () => Promise<void>) => report.check(name, run, timeoutMs);
  const env = {
    ...process.env,
    PATH: `${dirname(await fetchBinary(node))}${delimiter}${process.env["PATH"]}`,
  };
  const shell = async (script: string) =>
    (await mustExec("bash", ["-ec", script], { cwd, env, timeoutMs })).stdout;

  await check("the examples run", async () => {
    assert.equal(await shell(new CodeBlocks("examples/README.md").take("cp -r")), expectedOutput);
  });
  await check("the examples compile under --strict, with no other package installed", async () => {
    const files = readdirSync(join(cwd, "examples"), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".ts"))
      .map((name) => join("examples", name));
    const tsc = join(repository, "node_modules", ".bin", "tsc");
    const { status, stdout } = await exec(tsc, ["--strict", "--noEmit", ...files], { cwd, timeoutMs });
    assert.equal(status, 0, stdout);
  });
  await check("the library works with Vitest, Jest and esbuild", async () => {
    assert.match(await shell(sessionOf("docs/test-runners.md")), /^hello\nrevision 2\n$/m);
  });
  await check("the live page shares its counter between two tabs", () => checkLivePage(cwd));
}

/** Vite is installed as a dependency of Vitest. */
async function checkLivePage(cwd: string): Promise<void> {
  const vite = spawn(join(cwd, "node_modules", ".bin", "vite"), ["examples/live-page"], {
    cwd,
    env: { ...process.env, NO_COLOR: "1" },
    stdio: ["ignore", "pipe", "inherit"],
  });
  killOnExit(vite);
  const url = await new Promise<string>((resolve) => {
    vite.stdout.on("data", (chunk) => {
      const found = /http:\/\/\S+/.exec(String(chunk));
      if (found !== null) resolve(found[0]);
    });
  });
  const etcd = await Etcd.start({ memory: true });
  const browser = await launchChromium();
  try {
    const tabs = [await browser.newPage(), await browser.newPage()];
    for (const tab of tabs) await tab.goto(`${url}?endpoint=${etcd.endpoint}`);
    await Promise.all(tabs.map((tab) => tab.click("button")));
    for (const tab of tabs) await tab.waitForSelector("output:text-is('2')");
    assert.equal((await etcd.client.kv.get("examples/clicks"))?.value, "2");
  } finally {
    await browser.close();
    await etcd.close();
    vite.kill();
  }
}
