/**
 * Builds dist/npm, the contents of the npm package, as part of `npm pack`: the type declarations and a few
 * JavaScript bundles. Dependencies are inlined so that `npx etclite` downloads one package and opens few
 * files.
 */
import { spawnSync } from "node:child_process";
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { protoFiles } from "../src/gen/descriptors.ts";
import { keepReachable } from "./package-types.ts";
import { bundledPackages } from "./release/components.ts";
import { licences } from "./release/documents.ts";
import { root, withoutBuildPath } from "./release/paths.ts";

const out = join(root, "dist", "npm");

function run(command: string, ...args: string[]): void {
  const { status } = spawnSync(command, args, { cwd: root, stdio: ["ignore", process.stderr, "inherit"] });
  if (status !== 0) process.exit(status ?? 1);
}

rmSync(out, { recursive: true, force: true });
run(join(root, "node_modules", ".bin", "tsc"), "-p", "src/library/tsconfig.package.json");
const types = join(out, "types");
keepReachable(types, ["src/library/index.d.ts", "src/library/client.d.ts", "src/library/methods.d.ts"]);
const metafile = join(out, "meta.json");
const sha = spawnSync("git", ["rev-parse", "--short=9", "HEAD"], { cwd: root, encoding: "utf8" });
run(
  process.execPath,
  "build",
  "--target=node",
  "--splitting",
  "--root=src",
  `--outdir=${out}`,
  `--metafile=${metafile}`,
  // Workers are located by their path in src/, relative to a sibling directory; see runtime/start-worker.ts.
  "--chunk-naming=chunks/[name]-[hash].js",
  // Keep line breaks, because Node prints the entire source line of an uncaught error.
  "--minify-syntax",
  "--external=bun:*",
  ...withoutBuildPath,
  ...(sha.status === 0 ? ["--define", `ETCLITE_GIT_SHA=${JSON.stringify(sha.stdout.trim())}`] : []),
  "src/cmd/main.ts",
  "src/library/index.ts",
  "src/library/client.ts",
  "src/library/methods.ts",
  "src/backend/sqlite/worker.ts",
  "src/backup/sorted-names-worker.ts",
  "src/runtime/password-worker.ts",
);
const browserClient = join(out, "library", "client-browser.js");
run(process.execPath, "scripts/browser-client.ts", browserClient);
// The chunks above import node:module, so browsers need their own build of the descriptors too.
const browserMethods = join(out, "library", "methods-browser.js");
run(process.execPath, "scripts/browser-client.ts", browserMethods, "src/library/methods.ts");
const metafiles = [metafile, `${browserClient}.meta.json`, `${browserMethods}.meta.json`];
writeFileSync(join(out, "THIRD-PARTY-LICENSES.txt"), licences(bundledPackages(...metafiles)));
for (const path of metafiles) rmSync(path);

// `etclite/gen/*` imports the application's @bufbuild/protobuf, so it is generated as JavaScript and not bundled.
const plugin = {
  local: "node_modules/.bin/protoc-gen-es",
  out: join(out, "gen"),
  opt: ["target=js+dts", "import_extension=js"],
  // By default buf starts the plugin once per directory.
  strategy: "all",
};
run(
  join(root, "node_modules", ".bin", "buf"),
  "generate",
  "proto",
  `--template=${JSON.stringify({ version: "v2", plugins: [plugin] })}`,
  ...protoFiles.map(({ name }) => `--path=proto/${name}`),
);
copyFileSync(join(root, "src", "gen", "openapi.json"), join(out, "openapi.json"));
