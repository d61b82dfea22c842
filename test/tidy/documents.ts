/** Checks references from the documentation to source files. */
import { at, type Source } from "./sources.ts";

/**
 * Matches a path in backticks, such as `lib/steps.ts` or `server/DESIGN.md`. It may be relative to any
 * directory.
 */
const named = /`([\w.-]+(?:\/[\w.-]+)+\.(?:ts|md|proto|json))`/g;

/** Reports files that a document mentions but that do not exist. */
export function missingFiles(sources: readonly Source[]): string[] {
  const paths = sources.map(({ path }) => `/${path}`);
  return sources
    .filter(({ path }) => path.endsWith(".md") && path !== "CHANGELOG.md")
    .flatMap((document) =>
      [...document.text.matchAll(named)]
        .filter(([, file]) => !paths.some((path) => path.endsWith(`/${file}`)))
        .map(({ index, 1: file }) => at(document, index, `file ${file} does not exist`)),
    );
}
