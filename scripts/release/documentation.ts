/** Copies the documentation into a release archive. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { withLinkedFiles } from "../docs/links.ts";
import { root } from "./paths.ts";

const topLevelFiles = [
  "README.md",
  "CHANGELOG.md",
  "CONTRIBUTING.md",
  "LICENSE",
  "SECURITY.md",
  "etcd-config.example.yml",
];

/** The directories that an archive contains completely. */
export const shippedDirs = ["docs", "deploy", "examples"];

/**
 * Copies the top-level documents and `files`, the contents of `shippedDirs`, into `dir`. Every file that they
 * link to, such as a design note among the sources, is copied too, because a reader of the archive has no
 * repository.
 * @throws Error if a link does not lead to a file.
 */
export function copyDocumentation(dir: string, files: readonly string[]): void {
  for (const path of withLinkedFiles([...topLevelFiles, ...files])) cpSync(join(root, path), join(dir, path));
}
