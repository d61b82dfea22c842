import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The repository root. */
export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
/** The output directory for release artifacts. */
export const releaseDir = join(root, "dist", "release");
/**
 * Bundler flags. Bun would replace these variables of CommonJS packages with their paths on the build host.
 */
export const withoutBuildPath = [
  "--define",
  "__dirname=import.meta.dirname",
  "--define",
  "__filename=import.meta.filename",
];
/**
 * Bundler flags. `ws` would search for optional native add-ons at run time, in directories that are not
 * etclite's.
 */
export const withoutAddOns = [
  '--define=process.env.WS_NO_BUFFER_UTIL="1"',
  '--define=process.env.WS_NO_UTF_8_VALIDATE="1"',
];
