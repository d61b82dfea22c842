/** Static checks of the packed package. They are fast enough for every CI run. */
import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { exec } from "../../framework/exec.ts";
import { linksWithoutFile } from "../../framework/markdown-links.ts";
import type { Report } from "../../framework/report.ts";
import { fetchBinary } from "../../framework/runtimes.ts";

const publint = { name: "publint", version: "0.3.25" };
const attw = { name: "@arethetypeswrong/cli", version: "0.18.5", command: "attw" };
const timeoutMs = 240_000;

/** What an application needs. Each pattern must match a file of the package, and each file a pattern. */
const contents = [
  /^package\.json$/,
  /^README\.md$/,
  /^LICENSE$/,
  /^dist\/npm\/THIRD-PARTY-LICENSES\.txt$/,
  /^dist\/npm\/.*\.([cm]?js|json)$/,
  /^dist\/npm\/.*\.d\.c?ts$/,
  /^src\/cmd\/npm\/[\w-]+\.cjs$/,
  /^proto\/.*\.proto$/,
  /^examples\//,
  /^docs\/clients\//,
  /^docs\/reference\/api\.md$/,
  /^docs\/reference\/embedding\.md$/,
];

/** `installed` is the directory into which npm has unpacked `archive`. */
export async function lintPackage(archive: string, installed: string, report: Report): Promise<void> {
  for (const [tool, ...args] of [
    [publint, "run", archive, "--strict"],
    [attw, archive, "--entrypoints", ".", "client", "methods"],
  ] as const) {
    const check = async (): Promise<void> => {
      const { status, stdout, stderr } = await exec(await fetchBinary(tool), args, { timeoutMs });
      assert.equal(status, 0, stdout + stderr);
    };
    await report.check(`lint: ${tool.name} finds no problem`, check, timeoutMs);
  }
  await report.check("lint: contains what an application needs, and nothing else", () => {
    const paths = readdirSync(installed, { recursive: true, encoding: "utf8" });
    const files = paths.filter((path) => statSync(join(installed, path)).isFile());
    const unexpected = files.filter((file) => !contents.some((pattern) => pattern.test(file)));
    const missing = contents.filter((pattern) => !files.some((file) => pattern.test(file)));
    assert.deepEqual({ unexpected, missing }, { unexpected: [], missing: [] });
  });
  await report.check("lint: the links in the documents resolve", () => {
    const broken = linksWithoutFile(installed);
    assert.deepEqual(broken, [], 'add the targets to "files" in package.json, or name them without a link');
  });
}
