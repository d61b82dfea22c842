/** Turns a document or section into the shell session of a reader who pastes its code blocks in order. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./paths.ts";

/**
 * Returns the script for a document, or for its section `## SECTION` or `### SECTION`. `sh` blocks are
 * included verbatim. Any other block must name a file in a first-line comment (`# hello.py`) and is written
 * to that file. `ts` blocks are left to the package suite, and `text` blocks are output or diagrams.
 * @throws Error if a block is neither, so that no block goes untested.
 */
export function sessionOf(path: string, section?: string): string {
  const document = readFileSync(join(repository, path), "utf8");
  const chapters = document.split(/^## /m);
  const sections = [...chapters, ...chapters.flatMap((chapter) => chapter.split(/^### /m))];
  const text = section === undefined ? document : sections.find((part) => part.startsWith(`${section}\n`));
  if (text === undefined) throw new Error(`${path} has no section "${section}"`);
  const blocks = [...text.matchAll(/^```(.*)\n([\s\S]*?)^```$/gm)];
  const fences = text.match(/^ *(```|~~~)/gm)?.length ?? 0;
  if (blocks.length === 0 || fences !== 2 * blocks.length)
    throw new Error(`${path}: expected code blocks that begin and end with \`\`\` at the start of a line`);
  return blocks.map(([, language = "", lines = ""]) => commandsFor(path, language, lines)).join("\n");
}

function commandsFor(path: string, language: string, lines: string): string {
  if (language === "ts" || language === "text") return "";
  if (language === "sh") {
    // Interactive zsh, the default shell on macOS, passes a pasted comment to the command as arguments.
    const comment = /^.*(?:^|\s)#\s.*$/m.exec(lines);
    if (comment !== null) throw new Error(`${path}: a comment among commands: ${comment[0]}`);
    return lines;
  }
  const file = /^(?:#|\/\/) (\S+\.\w+)\n/.exec(lines)?.[1];
  if (file === undefined)
    throw new Error(
      `${path}: a block of "${language}" is neither sh nor names its file: ${lines.slice(0, 60)}`,
    );
  return `cat > ${file} <<'END OF ${file}'\n${lines}END OF ${file}\n`;
}

/**
 * The fenced code blocks of a document, including those indented in lists. Records which ones a test uses.
 */
export class CodeBlocks {
  readonly #path: string;
  readonly #blocks: { readonly language: string; readonly text: string; isUsed: boolean }[];

  constructor(path: string) {
    this.#path = path;
    const found = readFileSync(join(repository, path), "utf8").matchAll(/^( *)```(.*)\n([\s\S]*?)^\1```$/gm);
    this.#blocks = [...found].map(([, indent, language = "", text = ""]) => ({
      language,
      text: text.replace(new RegExp(`^${indent}`, "gm"), ""),
      isUsed: false,
    }));
  }

  /**
   * Returns the concatenated blocks that contain `excerpts`, one block for each.
   * @throws Error unless each excerpt occurs in exactly one block.
   */
  take(...excerpts: readonly string[]): string {
    const texts = excerpts.map((excerpt) => {
      const [block, ...others] = this.#blocks.filter(({ text }) => text.includes(excerpt));
      if (block === undefined || others.length > 0)
        throw new Error(`${this.#path}: expected exactly one code block with "${excerpt}"`);
      block.isUsed = true;
      return block.text;
    });
    return texts.join("");
  }

  /** Returns a shell command that writes the block containing `excerpt` to `file`. */
  write(file: string, excerpt: string): string {
    return `cat > ${file} <<'END OF FILE'\n${this.take(excerpt)}END OF FILE\n`;
  }

  /** The `sh` blocks that have not been taken. */
  get unusedCommands(): string[] {
    return this.unused("sh");
  }

  unused(language: string): string[] {
    return this.#blocks
      .filter((block) => block.language === language && !block.isUsed)
      .map(({ text }) => text);
  }
}
