/**
 * The minimum Node version of the npm package. src/cmd/npm/etclite.cjs repeats this check for the executable,
 * in syntax that any Node version can parse.
 */

const oldest = "22.18";

/** Throws if Node is too old. Bun and Deno are not checked. */
export function checkNodeVersion({ node, bun, deno }: NodeJS.ProcessVersions = process.versions): void {
  if (bun !== undefined || deno !== undefined) return;
  const [major = 0, minor = 0] = node.split(".").map(Number);
  const [oldestMajor = 0, oldestMinor = 0] = oldest.split(".").map(Number);
  if (major < oldestMajor || (major === oldestMajor && minor < oldestMinor))
    throw new Error(`etclite needs Node ${oldest} or newer, and this is Node ${node}.`);
}
