/** Repository paths, derived from the location of this file. */
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/** The directory that contains package.json. */
export const repository = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** Cache of tools built or downloaded for the slow suites: `ETCLITE_TOOLS`, or a git-ignored directory. */
export const toolsDir = resolve(process.env["ETCLITE_TOOLS"] ?? join(repository, ".scratch", "tools"));

/** The compiled binary, which suites test unless `--server` is given. */
export const compiledBinary = join(
  repository,
  "dist",
  process.platform === "win32" ? "etclite.exe" : "etclite",
);
