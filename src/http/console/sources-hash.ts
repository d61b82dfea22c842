/** Detects whether the console bundle in src/gen is out of date with its sources. */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** Hashes all console sources in `dir`, excluding tests. */
export function consoleSourcesHash(dir: string): string {
  const hash = createHash("sha256");
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" }).map((name) =>
    name.replaceAll("\\", "/"),
  );
  for (const name of names.sort()) {
    if (!/\.(ts|css|html|svg)$/.test(name) || name.endsWith(".test.ts")) continue;
    hash.update(`${name}\0`).update(readFileSync(join(dir, name), "utf8").replaceAll("\r\n", "\n"));
  }
  return hash.digest("hex").slice(0, 16);
}
