/**
 * Searches the code of the executable, with its dependencies, for the APIs that the build removes from Bun.
 * It cannot see a name that is computed, or `Bun` passed to another module. The `compiled` suite therefore
 * runs each library as well.
 */
import assert from "node:assert/strict";
import { globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { type Feature, removedFeatures, removedFromAot } from "../../scripts/removed-features.ts";
import { workerPaths } from "../../src/runtime/start-worker.ts";
import { mustExec } from "../framework/exec.ts";
import { repository } from "../framework/paths.ts";

/** Uses that the executable never reaches, each with the reason. */
const unreachable: Readonly<Record<string, string>> = {
  "ws-library/lib/websocket-server.js uses serve": "only with the option `port`, and etclite sets `noServer`",
};

function featuresUsedBy(code: string): string[] {
  const reachesBun = /[.{(]\s*Bun\b|\bBun\s*[.?[,;)]|(?:from |\()"bun"/.test(code);
  const names = new Set(reachesBun ? code.match(/\w+|(?<=[. ])\$(?![\w{])/g) : []);
  const isUsed = (feature: Feature) =>
    feature.properties?.some((name) => names.has(name)) || feature.code?.test(code);

  return Object.entries({ ...removedFeatures, ...removedFromAot })
    .filter(([, feature]) => isUsed(feature))
    .map(([name]) => name);
}

/** Returns the path and the code of each bundled module, without comments, types and unused exports. */
async function bundledModules(): Promise<{ path: string; code: string }[]> {
  const dir = mkdtempSync(join(tmpdir(), "etclite-bundle-"));
  try {
    const entries = ["cmd/main.ts", ...workerPaths].map((path) => `src/${path}`);
    const args = ["build", "--target=bun", `--outdir=${dir}`, ...entries];
    await mustExec(process.execPath, args, { cwd: repository });

    // The bundler starts each module with its path in a comment.
    return globSync("**/*.js", { cwd: dir })
      .flatMap((file) => readFileSync(join(dir, file), "utf8").split(/^\/\/ (?=\S+$)/m))
      .map((code) => ({ path: code.split("\n", 1)[0]!.replace(/.*node_modules\//, ""), code }));
  } finally {
    rmSync(dir, { recursive: true });
  }
}

describe("the features that the executable omits", () => {
  it("are recognized in code", () => {
    const samples = {
      "Bun.YAML.parse(text);": ["yaml"],
      "var engine = globalThis.Bun;\nengine?.password.hash(text);": ["password"],
      'import { $ } from "bun";': ["shell"],
      'import { createServer } from "http";': ["serve"],
      'import { createServer } from "net";': [],
      'var vm = __require("vm");': ["interpreter"],
      "Temporal.Now.instant();": ["temporal"],
      "user.password;": [],
    };
    for (const [code, expected] of Object.entries(samples))
      assert.deepEqual(featuresUsedBy(code), expected, code);
  });

  const skip = !("bun" in process.versions) && "needs Bun's bundler";
  it("are used by no source and no dependency", { skip }, async () => {
    const uses = (await bundledModules()).flatMap(({ path, code }) =>
      featuresUsedBy(code).map((feature) => `${path} uses ${feature}`),
    );
    // If a new use is real, delete the feature from scripts/removed-features.ts.
    assert.deepEqual([...new Set(uses)].sort(), Object.keys(unreachable).sort());
  });
});
