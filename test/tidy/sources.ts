/** Loads the repository's files for the tidy tests. */
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { repository } from "../framework/paths.ts";
import { layers } from "./layers.ts";

export interface Source {
  /** Relative to the repository, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

const skipped = new Set(["node_modules", ".git", "dist", ".scratch", "target"]);
const binary = /\.(png|ico|gif|jpg|woff2?|db|crt|key|gz|bin)$/;

/** Returns all text files except downloaded dependencies and build output. */
export function allSources(): Source[] {
  const found: Source[] = [];
  const walk = (dir: string) => {
    for (const entry of readdirSync(join(repository, dir), { withFileTypes: true })) {
      if (skipped.has(entry.name)) continue; // `.git` is a file in a linked work tree
      const path = posix.join(dir, entry.name);
      const isSourceDir = entry.isDirectory() && !entry.name.endsWith(".etcd");
      if (isSourceDir) walk(path);

      const isText = entry.isFile() && !binary.test(path) && !path.endsWith(".log");
      if (isText) found.push({ path, text: readFileSync(join(repository, path), "utf8") });
    }
  };
  walk("");
  return found;
}

export const isTypeScript = (source: Source): boolean => source.path.endsWith(".ts");
export const isGenerated = (source: Source): boolean => source.path.startsWith("src/codec/gen/");
export const inSrc = (source: Source): boolean => source.path.startsWith("src/");
/** Whether the file is a test or test support code. */
export const isTest = (source: Source): boolean =>
  /\.test\.ts$|\/(testing|testdata)\//.test(source.path) || source.path.startsWith("test/");

const components = layers.flat().toSorted((a, b) => b.length - a.length);

/**
 * Returns the component of the layer table that contains `path`, or else its directory. Undefined outside
 * src/.
 */
export function componentOf(path: string): string | undefined {
  if (!path.startsWith("src/")) return undefined;
  return components.find((name) => path.startsWith(`src/${name}/`)) ?? dirname(path).slice("src/".length);
}

/** Blanks out comments, and also strings unless `keepStrings` is set. Line breaks are preserved. */
export function codeOf(text: string, options: { readonly keepStrings: boolean }): string {
  const token = /\/\/[^\n]*|\/\*[\s\S]*?\*\/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\.|[^`\\])*`/g;
  return text.replace(token, (found) => {
    const isComment = found.startsWith("//") || found.startsWith("/*");
    if (!isComment && options.keepStrings) return found;
    return found.replace(/[^\n]/g, " ");
  });
}

/** Formats a problem as `path:line: message`. */
export function at(source: Source, offset: number, what: string): string {
  return `${source.path}:${source.text.slice(0, offset).split("\n").length}: ${what}`;
}
