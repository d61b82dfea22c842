import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The repository root. */
export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
/** The output directory for release artifacts. */
export const releaseDir = join(root, "dist", "release");
/** Bundler flags. Bun would replace these variables of CommonJS packages with their paths on the build host. */
export const withoutBuildPath = [
  "--define",
  "__dirname=import.meta.dirname",
  "--define",
  "__filename=import.meta.filename",
];
