/**
 * Loads the package in each way that JavaScript projects do. Needs the esbuild and Jest of
 * docs/clients/javascript-tooling.md.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Etcd } from "../../../src/embed/index.ts";
import { launchChromium } from "../../e2e/browser/chromium.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import type { Report } from "../../framework/report.ts";
import { deno, fetchBinary, node } from "../../framework/runtimes.ts";

const timeoutMs = 300_000;

/** Prints "ok" if the client works and its classes have their names. `load` declares `api`. */
const sample = (load: string, endpoint: string): string => `${load}
api.connect("${endpoint}").then(async (client) => {
  await client.kv.put("k", "v");
  const renamed = Object.entries(api).filter(([name, value]) => /^[A-Z]/.test(name) && value.name && value.name !== name);
  const [found] = (await client.view("k")).list();
  await client[Symbol.asyncDispose]();
  console.log(found.value === "v" && renamed.length === 0 ? "ok" : String(renamed));
});
`;

const typedSample = `import { Etcd } from "etclite";
import { connect, type EtcdClient } from "etclite/client";
import { cluster } from "etclite/methods";
Etcd.start({ memory: true }).then(async (etcd) => {
  const clients: EtcdClient[] = [etcd.client, await connect(etcd.endpoint)];
  for (const client of clients) await client.raw.unary(cluster.memberList, {}).then(() => client.close());
  // @ts-expect-error: a number is not a valid value
  await etcd.client.kv.put("a", 1).catch(() => console.log("ok"));
  await etcd.close();
});
`;

export async function checkLoaders(cwd: string, report: Report): Promise<void> {
  await using etcd = await Etcd.start({ memory: true });
  const check = (name: string, run: () => Promise<void>) => report.check(name, run, timeoutMs);
  const write = (name: string, text: string) => writeFileSync(join(cwd, name), text);
  const tool = (name: string, ...args: string[]) =>
    mustExec(join(cwd, "node_modules", ".bin", name), args, { cwd, timeoutMs });
  const newNode = await fetchBinary(node);
  const printsOk = async (file: string, [command, ...args]: string[] = [newNode]): Promise<void> => {
    const { stdout, stderr } = await exec(command!, [...args, file], { cwd });
    assert.equal(stdout + stderr, "ok\n", `${command} ${file}`);
  };
  const endpoint = etcd.endpoint.replace("127.0.0.1", "localhost");
  write("import.mjs", sample('import * as api from "etclite/client";', endpoint));
  write("require.cjs", sample('const api = require("etclite/client");', endpoint));

  await check("require works on every runtime, and returns the classes that import does", async () => {
    write(
      "same.cjs",
      'import("etclite/client").then(({ ClientError }) => console.log(require("etclite").ClientError === ClientError ? "ok" : "copies"));',
    );
    for (const runtime of [[newNode], [process.execPath], [await fetchBinary(deno), "run", "-A"]]) {
      for (const file of ["import.mjs", "require.cjs", "same.cjs"]) await printsOk(file, runtime);
    }
  });
  await check("Jest loads the client without flags", async () => {
    write(
      "plain.test.cjs",
      `test("client", async () => (await require("etclite/client").connect("${endpoint}")).close());`,
    );
    await mustExec(newNode, ["node_modules/.bin/jest", "plain.test.cjs"], { cwd, timeoutMs });
  });
  await check("esbuild and webpack bundle the client as CommonJS, without warnings", async () => {
    await mustExec("npm", ["install", "--save-dev", "--loglevel=error", "webpack@5", "webpack-cli@6"], {
      cwd,
      timeoutMs,
    });
    for (const entry of ["import.mjs", "require.cjs"]) {
      const flags = ["--bundle", "--platform=node", "--outfile=out/esbuild.cjs", "--log-level=warning"];
      assert.equal((await tool("esbuild", entry, ...flags)).stderr, "");
      await printsOk("out/esbuild.cjs");
      const output = ["--output-path=out", "--output-filename=[name].cjs"];
      await tool(
        "webpack",
        `./${entry}`,
        "--mode=production",
        "--target=node",
        "--fail-on-warnings",
        ...output,
      );
      await printsOk("out/main.cjs");
    }
  });
  await check("webpack's bundle runs in a browser without Symbol.asyncDispose", async () => {
    await tool("webpack", "./import.mjs", "--mode=production", "--output-path=out", "--fail-on-warnings");
    const browser = await launchChromium();
    try {
      const page = await browser.newPage();
      await page.goto(`${etcd.endpoint}/version`);
      // The property cannot be deleted, so the script gets a copy of Symbol without it.
      const symbol =
        "Object.assign((text) => real(text), ...Object.getOwnPropertyNames(real).filter((name) => !/ispose|^name|^length/.test(name)).map((name) => ({ [name]: real[name] })))";
      const script = `const real = globalThis.Symbol; { const Symbol = ${symbol}; ${readFileSync(join(cwd, "out", "main.js"))}; globalThis.found = String(Symbol.asyncDispose) }`;
      const printed = page.waitForEvent("console", (message) => message.type() === "log");
      await page.addScriptTag({ content: script });
      assert.deepEqual(
        [(await printed).text(), await page.evaluate("found")],
        ["ok", "Symbol(Symbol.asyncDispose)"],
      );
    } finally {
      await browser.close();
    }
  });
  await check("TypeScript 5 compiles CommonJS in the commonjs, node16 and nodenext modes", async () => {
    const tsc = await fetchBinary({ name: "typescript", version: "5.9.3", command: "tsc" });
    write("typed.cts", typedSample);
    const flags = [
      "--strict",
      "--target",
      "ES2020",
      "--types",
      "node",
      "--typeRoots",
      join(repository, "node_modules", "@types"),
    ];
    for (const mode of ["commonjs", "node16", "nodenext"]) {
      const { status, stdout } = await exec(tsc, [...flags, "--module", mode, "typed.cts"], {
        cwd,
        timeoutMs,
      });
      assert.equal(status, 0, stdout);
      await printsOk("typed.cjs");
    }
  });
}
