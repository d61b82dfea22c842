/** Runs the README's application, in a project that is set up as the README describes. */
import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { CodeBlocks } from "../../framework/document-session.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { tarball } from "../../framework/npm-package.ts";
import { repository } from "../../framework/paths.ts";
import type { Report } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";
import { scratchDir } from "../../framework/scratch.ts";

/** The README's `ts` blocks, which start their own server. guides.ts runs any other. */
export const readmeFiles = ["visits.mts"];
const timeoutMs = 300_000;

export async function checkReadme(report: Report): Promise<void> {
  const check = (name: string, run: () => Promise<void>) => report.check(`README: ${name}`, run, timeoutMs);
  const dir = scratchDir("readme-app");
  const cwd = join(dir, "my-app");
  const nodeBinary = await fetchBinary(node);

  await check("the project installs, and has valid types", async () => {
    const page = new CodeBlocks("README.md");
    // The suite has already packed the tarball.
    const clone = join(dir, "etclite");
    mkdirSync(clone);
    symlinkSync(dirname(tarball), join(clone, "dist"));
    const install = page.take("npm run pack").replace("npm run pack", "");
    await mustExec("bash", ["-ec", install], { cwd: clone, timeoutMs });

    for (const file of readmeFiles) writeFileSync(join(cwd, file), page.take(`// ${file}`));

    const tsc = join(repository, "node_modules", ".bin", "tsc");
    const flags = "--ignoreConfig --strict --noEmit --skipLibCheck --types node --typeRoots";
    const args = [...flags.split(" "), join(repository, "node_modules", "@types"), ...readmeFiles];
    const { status, stdout } = await exec(tsc, args, { cwd, timeoutMs });
    assert.equal(status, 0, stdout);
  });

  await check("the application counts across a restart", async () => {
    for (const visits of [1, 2]) {
      const { stdout } = await mustExec(nodeBinary, ["visits.mts"], { cwd, timeoutMs });
      assert.equal(stdout, `${visits}\n`);
    }
  });
}
