/**
 * Prunes the declaration files. The compiler emits them for all modules, but only about a tenth are reachable
 * from the package's API.
 */
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * Removes all files in `dir` except `entries` and their transitive imports.
 * @throws Error if they import another package.
 */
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

/** The compiler keeps the `.ts` extensions in the imports of declaration files. */
const typesOf = (path: string): string => path.replace(/(?:\.d)?\.ts$/, ".d.ts");
