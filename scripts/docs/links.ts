/**
 * Follows the links between the repository's documents. All paths are relative to the repository, with
 * forward slashes.
 */
import { readFileSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import { root } from "../release/paths.ts";

export const isMarkdown = (path: string): boolean => path.endsWith(".md");

export const readDocument = (path: string): string =>
  readFileSync(join(root, path), "utf8").replaceAll("\r\n", "\n");

const codeBlock = /^ *```[\s\S]*?^ *```/;
const codeSpan = /`[^`]+`/;
/** The path in `[text](path#anchor)` or `<img src="path">`, unless it is a URL. */
const relativePath = /(?<=\]\(|src=")(?!\w+:)(?<path>[^)"#\s]+)/;
/** Code is matched too, so that text in it which resembles a link is skipped. */
const codeOrPath = new RegExp(`${codeBlock.source}|${codeSpan.source}|${relativePath.source}`, "gm");

/**
 * Replaces the path of each relative link in `text`, the content of `page`. `replace` receives the linked
 * file.
 */
export function replaceLinks(page: string, text: string, replace: (file: string) => string): string {
  return text.replace(codeOrPath, (match, path: string | undefined) =>
    path === undefined ? match : replace(posix.join(page, "..", path)),
  );
}

/** A complete `[label](path#anchor)` that is not an image. */
const relativeLink = new RegExp(String.raw`(?<!!)\[([^[\]]*)\]\(${relativePath.source}[^)]*\)`);
const codeOrLink = new RegExp(`${codeBlock.source}|${codeSpan.source}|${relativeLink.source}`, "gm");

/**
 * Prepares `text`, the content of `page`, for a distribution that has only some of the repository's files. A
 * link to any other file becomes its label and the file's path, which a final note explains.
 */
export function unlinkOmitted(page: string, text: string, isIncluded: (file: string) => boolean): string {
  const unlinked = text.replace(codeOrLink, (match, label: string, path: string | undefined) => {
    if (path === undefined) return match;

    const file = posix.join(page, "..", path);
    return isIncluded(file) ? match : `${label} (\`${file}\`)`;
  });
  if (unlinked === text) return text;

  return `${unlinked}\n---\n\nThe documents whose paths appear in parentheses are in etclite's repository and release archives.\n`;
}

/** Returns the files that `text`, the content of `page`, links to, in order. */
export function linkedFiles(page: string, text: string): string[] {
  const paths = [...text.matchAll(codeOrPath)].flatMap(({ groups }) => groups?.path ?? []);
  return paths.map((path) => posix.join(page, "..", path));
}

/**
 * Returns `paths` and every file that a reader can reach from them, so that no link in the result is dead.
 * @throws Error if a link does not lead to a file.
 */
export function withLinkedFiles(paths: readonly string[]): string[] {
  const reached = new Set(paths);
  // The loop also visits the files that it adds to the set.
  for (const page of reached) {
    if (!isMarkdown(page)) continue;

    for (const file of linkedFiles(page, readDocument(page))) {
      const isFile = statSync(join(root, file), { throwIfNoEntry: false })?.isFile();
      if (!isFile) throw new Error(`${page} links to ${file}, which is not a file`);
      reached.add(file);
    }
  }
  return [...reached];
}
