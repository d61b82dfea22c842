/** Checks the lengths of files and the width of comments. Each check returns a list of problems. */
import biome from "../../biome.json" with { type: "json" };
import { isGenerated, isTypeScript, type Source } from "./sources.ts";

const fileLinesMax = 800;

/** The phrase with which a long file's first comment justifies its length. */
const reasonForLength = /\blong because\b/i;

/** Reports TypeScript files over 800 lines whose first comment does not contain "Long because ...". */
export function longFiles(sources: readonly Source[]): string[] {
  return sources
    .filter((s) => isTypeScript(s) && !isGenerated(s))
    .filter((s) => lineCount(s.text) > fileLinesMax && !reasonForLength.test(firstComment(s.text)))
    .map((s) => `${s.path}: ${lineCount(s.text)} lines, and its first comment does not say "Long because"`);
}

const commentLine = /^\s*(\/\/|\/\*|\* )/;

/** Tools read these comments from one line. */
const directive = /^\s*\/\/ (biome-ignore|@ts-)/;

/** Reports comment lines that exceed the formatter's width, because the formatter does not wrap them. */
export function wideComments(sources: readonly Source[]): string[] {
  const { lineWidth } = biome.formatter;
  const isWide = (line: string) => line.length > lineWidth && commentLine.test(line) && !directive.test(line);

  return sources
    .filter((s) => isTypeScript(s) && !isGenerated(s))
    .flatMap(({ path, text }) =>
      text
        .split("\n")
        .flatMap((line, at) =>
          isWide(line) ? `${path}:${at + 1}: wrap this comment at ${lineWidth} columns` : [],
        ),
    );
}

const lineCount = (text: string): number => text.split("\n").length - (text.endsWith("\n") ? 1 : 0);

function firstComment(text: string): string {
  return /^\s*(\/\*[\s\S]*?\*\/|(?:\/\/[^\n]*\n\s*)+)/.exec(text)?.[1] ?? "";
}
