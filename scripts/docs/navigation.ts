/**
 * Derives the site's navigation from docs/README.md, which is the table of contents on GitHub and in the
 * archives.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../release/paths.ts";
import { isMarkdown, linkedFiles } from "./links.ts";

export const contentsPage = "docs/README.md";

export interface Section {
  readonly title: string;
  /** Relative to the repository. */
  readonly pages: readonly string[];
}

/** Lists the Markdown files in docs/, relative to the repository. */
export function guidePages(): string[] {
  const names = readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" });
  return names.filter(isMarkdown).map((name) => `docs/${name.replaceAll("\\", "/")}`);
}

/**
 * Returns a section for each `##` heading of `contents`, with the pages that it links to.
 * @throws Error if one of `pages` is in no section, because readers could not find it.
 */
export function navigationOf(contents: string, pages: readonly string[]): Section[] {
  const [_introduction, ...parts] = contents.split(/^## /m);
  const sections = parts.map((text) => ({
    title: text.slice(0, text.indexOf("\n")),
    pages: linkedFiles(contentsPage, text),
  }));

  const listed = new Set([contentsPage, ...sections.flatMap((section) => section.pages)]);
  const missing = pages.filter((page) => !listed.has(page));
  if (missing.length > 0) throw new Error(`${contentsPage} does not list ${missing.join(", ")}`);
  return sections;
}
