/** Makes the npm package's bundles use runtime/timers/real-timers.ts instead of the global timers. */
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, relative } from "node:path";

declare const Bun: { Transpiler: new () => { scan(code: string): unknown } };

export const realTimersSource = "src/runtime/timers/real-timers.ts";

const globals = /\b(?:(?:set|clear)(?:Timeout|Interval|Immediate)|queueMicrotask|performance)\b/g;
const promisesImport = /^import \{([^}]*)\} from "node:timers\/promises";$/gm;
const promisesRequire = 'require("node:timers/promises")';

/** Rewrites the bundle at `path`. `timersPath` is the build of `realTimersSource` in the same format. */
export function useRealTimers(path: string, timersPath: string): void {
  const text = readFileSync(path, "utf8");
  const names = [...new Set(text.match(globals))].join(", ");
  if (names === "") return;

  const specifier = JSON.stringify(`./${relative(dirname(path), timersPath).replaceAll("\\", "/")}`);
  const rewritten = path.endsWith(".cjs")
    ? inCommonJs(text, names, specifier)
    : inModule(text, names, specifier);
  if (rewritten.includes("node:timers/promises"))
    throw new Error(`${path} loads node:timers/promises in an unknown way`);

  // This throws if the bundle declares one of the names itself.
  new Bun.Transpiler().scan(rewritten);
  writeFileSync(path, rewritten);
}

function inModule(text: string, names: string, specifier: string): string {
  const body = text.replace(promisesImport, (_line, imports: string) => {
    return `import {${imports.replaceAll(/\bset(Timeout|Immediate) as/g, "promised$1 as")}} from ${specifier};`;
  });
  return `import { ${names} } from ${specifier};\n${body}`;
}

function inCommonJs(text: string, names: string, specifier: string): string {
  const body = text.replaceAll(promisesRequire, `({ setTimeout: require(${specifier}).promisedTimeout })`);
  return `const { ${names} } = require(${specifier});\n${body}`;
}
