/**
 * The output of `--version`: etcd's lines, which other tools parse, followed by etclite's version and build.
 */
import { isAotBuild } from "../lib/build.ts";
import { etcdVersion } from "../lib/versions.ts";

/** Defined at build time by compile.ts. */
declare const ETCLITE_GIT_SHA: string | undefined;

/** The version in package.json, which the binary must not bundle: see test/tidy/bans.ts. */
export const etcliteVersion: string = "0.6.0";
export const gitSha: string = typeof ETCLITE_GIT_SHA === "string" ? ETCLITE_GIT_SHA : "Not provided";

/** Go's OS and architecture names, where they differ from Node's. */
const goNames: Readonly<Record<string, string>> = { win32: "windows", x64: "amd64", ia32: "386" };
const goName = (name: string): string => goNames[name] ?? name;

export const goOs: string = goName(process.platform);
export const goArch: string = goName(process.arch);

/** Returns the JavaScript runtime and its version, such as "Bun 1.5.0". */
function runtimeVersion(): string {
  const { bun, deno, node } = process.versions;
  if (bun) return `Bun ${bun}`;
  return deno ? `Deno ${deno}` : `Node ${node}`;
}

/** Placeholder for the fields in which etcd reports its Go version. */
export const goVersion = (): string => `none (${runtimeVersion()})`;

export function versionText(): string {
  return (
    `etcd Version: ${etcdVersion}\n` +
    `Git SHA: ${gitSha}\n` +
    `Go Version: ${goVersion()}\n` +
    `Go OS/Arch: ${goOs}/${goArch}\n` +
    `etclite Version: ${etcliteVersion}\n` +
    `etclite Build: ${isAotBuild ? "aot" : "jit"}\n`
  );
}
