import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * Returns `PAGE: LINK` for each relative link in the Markdown files below `dir` whose file does not exist.
 */
export function linksWithoutFile(dir: string): string[] {
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" });
  return names
    .filter((name) => name.endsWith(".md"))
    .flatMap((page) => {
      const links = readFileSync(join(dir, page), "utf8").match(/(?<=\]\(|src=")(?!\w+:)[^)"#\s]+/g) ?? [];
      const dead = links.filter((link) => !existsSync(join(dir, dirname(page), link)));
      return dead.map((link) => `${page}: ${link}`);
    });
}
