/**
 * `npm run docs` builds the documentation site into dist/docs with VitePress. `npm run docs -- --serve` then
 * serves it.
 *
 * The site has the pages of docs/ and every file that they link to, so it needs no other host. The build
 * fails for a dead link or anchor, and for a page that docs/README.md does not list. VitePress is pinned by
 * the manifest in this directory, and installed outside the project's node_modules, because no other command
 * needs it.
 */
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { parseArgs } from "node:util";
import { root } from "../release/paths.ts";
import { deadLinks } from "./dead-links.ts";
import { isMarkdown, readDocument, replaceLinks, withLinkedFiles } from "./links.ts";
import { contentsPage, guidePages, navigationOf, type Section } from "./navigation.ts";

const workDir = join(root, ".scratch", "docs");
const pagesDir = join(workDir, "pages");
const outDir = join(root, "dist", "docs");

const isImage = (path: string): boolean => /\.(png|svg)$/.test(path);

/**
 * Where a file of the repository is stored among the site's sources. Scripts and configuration files become
 * pages.
 */
function sitePathOf(path: string): string {
  if (path === contentsPage) return "index.md";

  const placed = path.startsWith("docs/") ? path.slice("docs/".length) : `repository/${path}`;
  return isMarkdown(path) || isImage(path) ? placed : `${placed}.md`;
}

/** Returns the Markdown of the site's page for a text file. */
function pageOf(path: string): string {
  const text = readDocument(path);
  if (!isMarkdown(path)) {
    const language = /\.(json|ts|yml)$/.exec(path)?.[1] ?? "text";
    return `# ${path}\n\n~~~~${language}\n${text}~~~~\n`;
  }

  const dir = posix.dirname(sitePathOf(path));
  return replaceLinks(path, text, (file) => `./${posix.relative(dir, sitePathOf(file))}`);
}

function writePages(sections: readonly Section[]): void {
  const listed = [contentsPage, ...sections.flatMap(({ pages }) => pages)];
  rmSync(pagesDir, { recursive: true, force: true });

  for (const path of withLinkedFiles(listed)) {
    const destination = join(pagesDir, sitePathOf(path));
    mkdirSync(dirname(destination), { recursive: true });
    if (isImage(path)) {
      cpSync(join(root, path), destination);
      continue;
    }

    // Design notes and other unlisted files would crowd the guides out of the search results.
    const frontMatter = listed.includes(path) ? "" : "---\nsearch: false\n---\n\n";
    writeFileSync(destination, frontMatter + pageOf(path));
  }
}

function sidebarItemOf(page: string): { text: string; link: string } {
  const title = /^# (.+)/m.exec(readDocument(page))?.[1];
  if (title === undefined) throw new Error(`${page} has no title`);
  return { text: title, link: `/${sitePathOf(page).replace(/\.md$/, ".html")}` };
}

function writeConfig(sections: readonly Section[]): void {
  const configDir = join(pagesDir, ".vitepress");
  cpSync(join(import.meta.dirname, "vitepress"), configDir, { recursive: true });

  const sidebar = sections.map(({ title, pages }) => ({ text: title, items: pages.map(sidebarItemOf) }));
  writeFileSync(join(configDir, "generated.json"), JSON.stringify({ outDir, sidebar }));
}

/** Runs a command in the work directory, and exits if it fails. */
function run(command: string, ...args: string[]): void {
  const shell = command === "npm" && process.platform === "win32";
  const { status, error } = spawnSync(command, args, { cwd: workDir, stdio: "inherit", shell });
  if (error) throw new Error(`cannot run ${command}, which the site generator needs`, { cause: error });
  if (status !== 0) process.exit(status ?? 1);
}

function installGenerator(): void {
  const lock = readFileSync(join(import.meta.dirname, "package-lock.json"), "utf8");
  const installedLock = join(workDir, "node_modules", ".installed-lock");
  if (existsSync(installedLock) && readFileSync(installedLock, "utf8") === lock) return;

  for (const name of [".npmrc", "package.json", "package-lock.json"])
    cpSync(join(import.meta.dirname, name), join(workDir, name));
  run("npm", "ci", "--ignore-scripts", "--loglevel=error");
  writeFileSync(installedLock, lock);
}

const { values } = parseArgs({ options: { serve: { type: "boolean", default: false } } });
const sections = navigationOf(readDocument(contentsPage), guidePages());
writePages(sections);
writeConfig(sections);
installGenerator();

const vitepress = join(workDir, "node_modules", "vitepress", "bin", "vitepress.js");
rmSync(outDir, { recursive: true, force: true });
// Its bundler warns about the target in the project's tsconfig.json, which the site does not use.
run("node", vitepress, "build", pagesDir);

const dead = deadLinks(outDir);
if (dead.length > 0) throw new Error(`the site has dead links:\n${dead.join("\n")}`);

console.log(`The site is in ${outDir}`);
if (values.serve) run("node", vitepress, "preview", pagesDir);
