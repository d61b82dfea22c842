/** The compiler writes the types of all modules. Those that a user of the package can come to are a tenth of them. */
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";

/** Removes all files in `dir` but `entries` and what they import. Throws when they import another package. */
export function keepReachable(dir: string, entries: readonly string[]): void {
  const kept = new Set<string>();
  const waiting = entries.map((path) => join(dir, path));
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (kept.has(file)) continue;
    kept.add(file);
    for (const specifier of importsOf(file)) {
      if (specifier.startsWith(".")) waiting.push(typesOf(join(dirname(file), specifier)));
      else if (!specifier.startsWith("node:"))
        throw new Error(`${file} needs the types of ${specifier}, which is not installed with the package`);
    }
  }
  for (const name of readdirSync(dir, { recursive: true, encoding: "utf8" })) {
    const path = join(dir, name);
    if (existsSync(path) && statSync(path).isFile() && !kept.has(path)) rmSync(path);
  }
}

function importsOf(file: string): string[] {
  const text = readFileSync(file, "utf8").replaceAll(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, "");
  return [...text.matchAll(/\b(?:from|import)\s*\(?\s*"([^"]+)"/g)].map(([, specifier]) => specifier!);
}

/** The compiler leaves the sources' endings in the types that it writes. */
const typesOf = (path: string): string => path.replace(/(?:\.d)?\.ts$/, ".d.ts");
