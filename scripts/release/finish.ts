/** Adds the release notes, checksums and signature to a release. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { notesName, releaseNotes } from "./notes.ts";
import { root } from "./paths.ts";
import { type SigningKey, signSums, writeSigners } from "./sign.ts";
import { writeSums } from "./sums.ts";
import type { Archive } from "./targets.ts";

const text = (path: string): string => readFileSync(join(root, path), "utf8");

/**
 * Builds the release notes from the current documentation.
 * @throws Error if the documentation does not cover `version`.
 */
export const notesOf = (
  version: string,
  key: SigningKey | undefined,
  archives: readonly Archive[],
  isCandidate = false,
): string =>
  releaseNotes({
    version,
    changelog: text("CHANGELOG.md"),
    upgrading: text("docs/operations/upgrading.md"),
    key,
    archives,
    isCandidate,
  });

/** Must be called after all other files are in `dir`. */
export function finishRelease(dir: string, notes: string, key: SigningKey | undefined): void {
  writeFileSync(join(dir, notesName), notes);
  if (key) writeSigners(dir, key);
  writeSums(dir);
  if (key) signSums(dir, key);
}
