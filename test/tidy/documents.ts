/** Checks references from the documentation to source files and to other documents, and back. */
import { posix } from "node:path";
import { at, isTest, type Source } from "./sources.ts";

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

/** The files whose text reaches users: in messages, in help, in deployments and in release notes. */
const productFile = /^(?:src|deploy|scripts)\/|^etcd-config\.example\.yml$/;

/** White space, and whatever continues a comment or a string on the next line. */
const gap = /[\s*/#+'"`]+/.source;

/** Matches `docs/PAGE.md`, `docs/PAGE.md#ANCHOR` and `"HEADING" in docs/PAGE.md`. */
const citation = new RegExp(
  String.raw`(?:"(?<heading>[^"\\\n]+)\\?"${gap}in${gap}(?:etclite's${gap})?)?` +
    String.raw`(?<page>docs/[\w/-]+\.md|SECURITY\.md)\b(?<!https?:\S*)(?:#(?<anchor>[\w-]+))?`,
  "g",
);

/** Reports pages and headings of the manual that the product names, but that do not exist. */
export function brokenCitations(sources: readonly Source[]): string[] {
  const pages = new Map(sources.map(({ path, text }) => [path, text]));
  const isProduct = (source: Source) =>
    productFile.test(source.path) && !source.path.endsWith(".md") && !isTest(source);

  return sources.filter(isProduct).flatMap((source) =>
    [...source.text.matchAll(citation)].flatMap(({ index, groups }) => {
      const problem = citationProblem(groups!, pages);
      return problem === undefined ? [] : [at(source, index, problem)];
    }),
  );
}

function citationProblem(
  { page, heading, anchor }: Readonly<Record<string, string | undefined>>,
  pages: ReadonlyMap<string, string>,
): string | undefined {
  const text = pages.get(page!);
  if (text === undefined) return `page ${page} does not exist`;
  if (heading !== undefined && !headingsOf(text).includes(heading))
    return `${page} has no heading "${heading}"`;
  if (anchor !== undefined && !anchorsOf(text).includes(anchor)) return `${page} has no anchor #${anchor}`;
  return undefined;
}

function headingsOf(text: string): string[] {
  return text.replace(/^```[\s\S]*?^```/gm, "").match(/(?<=^#+ ).*/gm) ?? [];
}

/** Returns the anchors that GitHub derives from the headings. */
function anchorsOf(text: string): string[] {
  return headingsOf(text).map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );
}
