/** The server as a JIT binary, which builds in seconds, for the tiers that do not need the release binary. */
import { basename, join } from "node:path";
import { buildExecutable } from "../../scripts/executable.ts";
import { compiledBinary } from "../framework/paths.ts";

/** Returns the path at which `buildJitBinary(dir)` writes the binary. */
export function jitBinaryIn(dir: string): string {
  return join(dir, basename(compiledBinary));
}

/**
 * Builds the server into `dir`, as `npm run compile -- --no-aot` does. Resolves with its path.
 * Rejects if the build fails.
 */
export async function buildJitBinary(dir: string): Promise<string> {
  const binary = jitBinaryIn(dir);
  await buildExecutable("jit", "src/cmd/main.ts", binary);
  return binary;
}
