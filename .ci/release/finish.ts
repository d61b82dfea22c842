/** What a release has besides its archives: notes, the sums of all the files, and a signature. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { notesName, releaseNotes } from "./notes.ts";
import { root } from "./paths.ts";
import { type SigningKey, signSums, writeSigners } from "./sign.ts";
import { writeSums } from "./sums.ts";

const text = (path: string): string => readFileSync(join(root, path), "utf8");

/** The notes of a version by the documents as they are. Throws if these lack something. */
export const notesOf = (version: string, key: SigningKey | undefined): string =>
  releaseNotes({ version, changelog: text("CHANGELOG.md"), upgrading: text("docs/upgrading.md"), key });

/** To be called when everything else is in the folder. */
export function finishRelease(dir: string, notes: string, key: SigningKey | undefined): void {
  writeFileSync(join(dir, notesName), notes);
  if (key) writeSigners(dir, key);
  writeSums(dir);
  if (key) signSums(dir, key);
}
