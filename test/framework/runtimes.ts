/**
 * Installs pinned npm tools into the tools directory on first use: other JavaScript runtimes, a registry
 * server, and the tools that check the package.
 */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { oldestVersions } from "../../src/runtime/runtime-version.ts";
import { mustExec } from "./exec.ts";
import { toolsDir } from "./paths.ts";

export interface NpmBinary {
  /** The name of the package. */
  readonly name: string;
  readonly version: string;
  /** The name of its executable, if that differs. */
  readonly command?: string;
}

export const bun: NpmBinary = { name: "bun", version: manifest.devDependencies.bun };
export const deno: NpmBinary = { name: "deno", version: "2.9.11" };
export const node: NpmBinary = { name: "node", version: "26.15.1" };
export const betterSqlite3: NpmBinary = { name: "better-sqlite3", version: "13.3.0" };
export const verdaccio: NpmBinary = { name: "verdaccio", version: "6.10.4" };

/** Returns the oldest supported version of `bun`, `deno` or `node`. */
export function oldestVersion({ name }: NpmBinary): string {
  const [major, minor, patch = "0"] = oldestVersions[name as keyof typeof oldestVersions].split(".");
  return `${major}.${minor}.${patch}`;
}

/** Returns the version that the registry tags as `latest`. */
export async function latestVersion({ name }: NpmBinary): Promise<string> {
  return (await mustExec("npm", ["view", name, "version"])).stdout.trim();
}

/** Returns the path of the executable, installing it if necessary. */
export async function fetchBinary(tool: NpmBinary): Promise<string> {
  return join(await fetchPackage(tool), "node_modules", ".bin", tool.command ?? tool.name);
}

/** Returns the directory of a project that has only this dependency, installing it if necessary. */
export async function fetchPackage({ name, version, command = name }: NpmBinary): Promise<string> {
  const dir = join(toolsDir, `${command}-${version}`);
  // npm writes this file last.
  const isInstalled = () => existsSync(join(dir, "node_modules", ".package-lock.json"));
  if (isInstalled()) return dir;

  // Suites that run side by side may fetch the same package, and two npm processes corrupt one directory.
  const part = `${dir}.${randomUUID()}`;
  mkdirSync(part, { recursive: true });
  const wanted = {
    private: true,
    dependencies: { [name]: version },
    allowScripts: { [name]: true }, // the runtimes download their platform's executable in an install script
  };
  writeFileSync(join(part, "package.json"), JSON.stringify(wanted));
  console.error(`fetching ${name} ${version}`);
  const args = ["install", "--no-audit", "--no-fund", "--loglevel=error"];
  try {
    await mustExec("npm", args, { cwd: part, timeoutMs: 300_000 });
    renameSync(part, dir);
  } catch (error) {
    if (!isInstalled()) throw error;
  } finally {
    rmSync(part, { recursive: true, force: true });
  }
  return dir;
}
