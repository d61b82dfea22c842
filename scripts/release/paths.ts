import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** The repository root. */
export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
/** The output directory for release artifacts. */
export const releaseDir = join(root, "dist", "release");
