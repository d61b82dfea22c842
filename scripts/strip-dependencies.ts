/**
 * `bun scripts/strip-dependencies.ts [TARBALL]` removes `dependencies` from the package.json in a packed npm package, as
 * the last step of `npm pack`. The repository declares them for `npm audit` and Dependabot, but the package bundles them.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { create, extract } from "tar";
import packageJson from "../package.json" with { type: "json" };

const { INIT_CWD = ".", npm_config_pack_destination = ".", npm_config_dry_run } = process.env;
if (npm_config_dry_run === "true") process.exit();
const file =
  process.argv[2] ?? resolve(INIT_CWD, npm_config_pack_destination, `etclite-${packageJson.version}.tgz`);

const cwd = mkdtempSync(join(tmpdir(), "etclite-pack-"));
try {
  const paths: string[] = [];
  extract({ file, cwd, sync: true, onReadEntry: ({ path }) => paths.push(path) });
  const manifest = join(cwd, "package", "package.json");
  const stripped = { ...JSON.parse(readFileSync(manifest, "utf8")), dependencies: undefined };
  writeFileSync(manifest, `${JSON.stringify(stripped, undefined, 2)}\n`);
  // npm's fixed time, which keeps the package reproducible.
  const mtime = new Date("1985-10-26T08:15:00Z");
  create({ file, cwd, sync: true, gzip: { level: 9 }, portable: true, mtime }, paths);
} finally {
  rmSync(cwd, { recursive: true });
}
