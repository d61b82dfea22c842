/**
 * The oldest supported runtimes, which `engines` in package.json repeats. src/cmd/npm/etclite.cjs makes the
 * same check for the npm package's command, before it loads any module.
 */

/** Earlier versions of Node and Deno do not report the unit of a disk's free space. */
export const oldestVersions = { bun: "1.5", deno: "2.9.10", node: "26.1" } as const;
const titles = { bun: "Bun", deno: "Deno", node: "Node" } as const;

/** Returns a number that sorts like the version. A suffix such as "-canary.1" is ignored. */
function rankOf(version: string): number {
  const [major = 0, minor = 0, patch = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  return major * 1e6 + minor * 1e3 + patch;
}

/** Returns a one-line message if the runtime is too old, otherwise undefined. */
export function runtimeVersionError(versions = process.versions): string | undefined {
  // Bun and Deno also report the Node version that they imitate.
  const runtime = (["bun", "deno"] as const).find((name) => name in versions) ?? "node";
  const version = versions[runtime]!;
  const oldest = oldestVersions[runtime];
  const isTooOld = rankOf(version) < rankOf(oldest);
  if (!isTooOld) return undefined;

  const title = titles[runtime];
  return `etclite needs ${title} ${oldest} or newer, and this is ${title} ${version}.`;
}

/** @throws Error if the runtime is too old. */
export function checkRuntimeVersion(): void {
  const message = runtimeVersionError();
  if (message !== undefined) throw new Error(message);
}
