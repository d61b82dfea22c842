/** Runs the README's Hono application and its test, in a project that is set up as the README describes. */
import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { CodeBlocks } from "../../framework/document-session.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { tarball } from "../../framework/npm-package.ts";
import { repository } from "../../framework/paths.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { Service } from "./examples.ts";

/** The blocks that start their own server. guides.ts runs the remaining ones. */
export const readmeFiles = ["server.mts", "store.test.mts"];
const timeoutMs = 300_000;

export async function checkReadme(report: Report): Promise<void> {
  const check = (name: string, run: () => Promise<void>) => report.check(`README: ${name}`, run, timeoutMs);
  const dir = scratchDir("readme-app");
  const cwd = join(dir, "my-app");
  const port = await freePort();
  const nodeBinary = await fetchBinary(node);

  await check("the project installs, and has valid types", async () => {
    const page = new CodeBlocks("README.md");
    // The suite has already packed the tarball.
    const clone = join(dir, "etclite");
    mkdirSync(clone);
    symlinkSync(dirname(tarball), join(clone, "dist"));
    const install = page.take("npm run pack").replace("npm run pack", "");
    await mustExec("bash", ["-ec", install], { cwd: clone, timeoutMs });

    for (const file of readmeFiles)
      writeFileSync(join(cwd, file), page.take(`// ${file}`).replace("3000", String(port)));

    const tsc = join(repository, "node_modules", ".bin", "tsc");
    const flags = "--ignoreConfig --strict --noEmit --skipLibCheck --types node --typeRoots";
    const args = [...flags.split(" "), join(repository, "node_modules", "@types"), ...readmeFiles];
    const { status, stdout } = await exec(tsc, args, { cwd, timeoutMs });
    assert.equal(status, 0, stdout);
  });

  await check("the application counts across a restart, and protects its console", async () => {
    const url = `http://127.0.0.1:${port}`;
    const headers = { authorization: `Basic ${btoa("admin:secret")}` };
    const visit = ["--silent", "--retry", "6", "--retry-connrefused", "-X", "POST", `${url}/visits`];

    for (const visits of [1, 2]) {
      await using server = new Service(nodeBinary, ["server.mts"], cwd, { ADMIN_PASSWORD: "secret" });
      const { stdout } = await exec("curl", visit, { timeoutMs });
      assert.equal(stdout, JSON.stringify({ visits }), server.output);
      assert.equal((await fetch(`${url}/etcd/console`)).status, 401);
      assert.equal((await fetch(`${url}/etcd/console`, { headers })).status, 200);
    }
  });

  await check("the test passes", async () => {
    const { stdout } = await mustExec(nodeBinary, ["--test", "store.test.mts"], { cwd, timeoutMs });
    assert.match(stdout, /\bpass 1\b/);
  });
}
