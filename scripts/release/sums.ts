/** SHA256SUMS in the format of `sha256sum`. */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const sumsName = "SHA256SUMS";

export const sha256 = (file: string): string => createHash("sha256").update(readFileSync(file)).digest("hex");

/** Writes the checksums of all files under `dir`, regardless of what created them. */
export function writeSums(dir: string): void {
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" })
    .filter((name) => !name.startsWith(sumsName) && statSync(join(dir, name)).isFile())
    .map((name) => name.replaceAll("\\", "/"))
    .sort();
  writeFileSync(join(dir, sumsName), names.map((name) => `${sha256(join(dir, name))}  ${name}\n`).join(""));
}
