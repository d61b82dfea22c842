/** The recorded results of `npm run prove`, and the identity of the code that they describe. */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { allSources, isTest, type Source } from "../../tidy/sources.ts";

/** The last run of a guarantee's command. */
export interface Result {
  /** The figures of a run that passed, or null if it failed. */
  readonly summary: string | null;
  /** ISO date, such as `2026-12-23`. */
  readonly date: string;
  readonly commit: string;
  /** `codeHash` at that commit. Unlike the commit, it can be compared after a rebase and without the history. */
  readonly code: string;
  /** How many runs have failed on this code. A later pass, with another seed, does not erase them. */
  readonly failures: number;
  /** Wall-clock duration. */
  readonly seconds: number;
}

/** Results by command, so that a changed command has no result. */
export type Results = Readonly<Record<string, Result>>;

const file = new URL("./results.json", import.meta.url);

export const readResults = (): Results => JSON.parse(readFileSync(file, "utf8"));

export const writeResults = (results: Results): void =>
  writeFileSync(file, `${JSON.stringify(results, null, 2)}\n`);

/** The paths from which the binary is built. Untracked generated code is represented by its generators. */
export const productPaths = [
  "src",
  "proto",
  "compile.ts",
  "scripts/api-types.ts",
  "scripts/console.ts",
  "scripts/executable.ts",
  "scripts/release/paths.ts",
  "tsconfig.json",
  "package-lock.json",
];

/** Hashes the product's code and the versions of its dependencies. Tests, documents and line endings do not count. */
export function codeHash(sources: readonly Source[] = allSources()): string {
  const hash = createHash("sha256");
  for (const { path, text } of sources.filter(isProductCode).sort((a, b) => (a.path < b.path ? -1 : 1))) {
    const content = path === "package-lock.json" ? lockedVersions(text) : text.replaceAll("\r\n", "\n");
    hash.update(`${path}\0${content}\0`);
  }
  return hash.digest("hex").slice(0, 16);
}

const isProductCode = (source: Source): boolean =>
  productPaths.some((path) => `${source.path}/`.startsWith(`${path}/`)) &&
  /\.(?:[cm]?[jt]s|json|proto|html|css|svg)$/.test(source.path) &&
  !/^src\/codec\/gen\/(?:plain|console-assets)\.ts$/.test(source.path) &&
  !isTest(source);

/** npm's versions differ in the other fields that they write. */
function lockedVersions(lockFile: string): string {
  const { "": _root, ...packages } = JSON.parse(lockFile).packages as Record<string, { version?: string }>;
  return JSON.stringify(Object.entries(packages).map(([path, { version }]) => [path, version]));
}
