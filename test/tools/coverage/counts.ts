/**
 * Merges the files that Node writes to `NODE_V8_COVERAGE`, of which each process and each thread has its own.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

interface ScriptCoverage {
  readonly url: string;
  readonly functions: readonly {
    readonly functionName: string;
    /** The first range is the entire function. */
    readonly ranges: readonly { startOffset: number; endOffset: number; count: number }[];
  }[];
}

export interface CoveredFunction {
  /** Empty for an anonymous function. */
  readonly name: string;
  /** The position in the source file. Node replaces types with spaces, so no source map is needed. */
  readonly offset: number;
  readonly hasRun: boolean;
}

/**
 * Returns the functions of each file below `root` that was loaded, by the file's path relative to `root`.
 * V8 omits the functions inside one that has not run.
 */
export function readCounts(dir: string, root: string): Map<string, CoveredFunction[]> {
  const rootUrl = `${pathToFileURL(root).href}/`;
  const files = new Map<string, Map<string, CoveredFunction>>();

  for (const script of scriptsIn(dir)) {
    if (!script.url.startsWith(rootUrl)) continue;

    const path = script.url.slice(rootUrl.length);
    const functions = files.get(path) ?? new Map();
    files.set(path, functions);
    merge(functions, script);
  }

  return new Map([...files].map(([path, functions]) => [path, [...functions.values()]]));
}

function* scriptsIn(dir: string): Generator<ScriptCoverage> {
  for (const name of readdirSync(dir)) {
    const text = readFileSync(join(dir, name), "utf8");
    try {
      yield* JSON.parse(text).result as ScriptCoverage[];
    } catch (error) {
      // A process that is killed while it writes leaves an incomplete file.
      if (!(error instanceof SyntaxError)) throw error;
    }
  }
}

function merge(known: Map<string, CoveredFunction>, script: ScriptCoverage): void {
  for (const { functionName: name, ranges } of script.functions) {
    const { startOffset: offset, endOffset, count } = ranges[0]!;

    // V8 also reports the module's top level and the fields of classes as functions.
    const isTopLevel = offset === 0 && name === "";
    const isInitializer = name.startsWith("<");
    if (isTopLevel || isInitializer) continue;

    const key = `${offset}-${endOffset}`;
    if (!known.get(key)?.hasRun) known.set(key, { name, offset, hasRun: count > 0 });
  }
}
