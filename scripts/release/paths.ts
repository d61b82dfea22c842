import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The repository root. */
export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
/** The output directory for release artifacts. */
export const releaseDir = join(root, "dist", "release");
/** The expressions that the bundler replaces, in the executable and in the npm package. */
export const commonDefinitions: Readonly<Record<string, string>> = {
  // Bun would replace these variables of CommonJS packages with their paths on the build host.
  __dirname: "import.meta.dirname",
  __filename: "import.meta.filename",
  // `ws` would search for optional native add-ons at run time, in directories that are not etclite's.
  "process.env.WS_NO_BUFFER_UTIL": '"1"',
  "process.env.WS_NO_UTF_8_VALIDATE": '"1"',
};
