import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { exec } from "../framework/exec.ts";
import { repository } from "../framework/paths.ts";
import { scratchDir } from "../framework/scratch.ts";

const hasNpm = spawnSync("npm", ["--version"]).status === 0;
const options = { skip: !hasNpm && "npm is not installed", timeout: 120_000 };

it(
  "a lock file that does not match package.json ends the installation with the reason",
  options,
  async () => {
    const dir = scratchDir("ensure");
    const write = (name: string, json: object) => writeFileSync(join(dir, name), JSON.stringify(json));
    cpSync(join(repository, "scripts", "ensure.mjs"), join(dir, "scripts", "ensure.mjs"));

    // `npm install` would accept this dependency, and needs no registry for it.
    mkdirSync(join(dir, "local"));
    write("local/package.json", { name: "local", version: "1.0.0" });
    write("package.json", { name: "clone", dependencies: { local: "file:local" } });
    write("package-lock.json", { name: "clone", lockfileVersion: 3, packages: { "": { name: "clone" } } });

    const { status, stderr } = await exec("node", ["scripts/ensure.mjs"], { cwd: dir });
    assert.match(stderr, /Missing: local@1\.0\.0 from lock file/);
    assert.deepEqual([status, existsSync(join(dir, "node_modules", "local"))], [1, false]);
  },
);
