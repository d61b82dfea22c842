/** Checks references from the documentation to source files and to other documents. */
import { posix } from "node:path";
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

/** Reports relative links between documents whose page or heading does not exist. */
export function brokenLinks(sources: readonly Source[]): string[] {
  const documents = sources.filter(({ path }) => path.endsWith(".md"));
  const anchors = new Map(documents.map(({ path, text }) => [path, anchorsOf(text)]));
  return documents.flatMap((document) =>
    [...document.text.matchAll(/\]\((?!\))([\w./-]+\.md)?(?:#([^)]+))?\)/g)]
      .filter(([, page, anchor]) => {
        const found = anchors.get(page ? posix.join(document.path, "..", page) : document.path);
        return found === undefined || (anchor !== undefined && !found.includes(anchor));
      })
      .map(({ index, 0: link }) => at(document, index, `link ${link.slice(2, -1)} has no target`)),
  );
}

/** Returns the anchors that GitHub derives from the headings. */
function anchorsOf(text: string): string[] {
  const headings = text.replace(/^```[\s\S]*?^```/gm, "").match(/(?<=^#+ ).*/gm) ?? [];
  return headings.map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );
}
