/** Parses a file with one YAML 1.2 document. The server's configuration follows etcd's rules instead. */
import { type Document, isScalar, LineCounter, type Node, parseDocument, visit, type YAMLError } from "yaml";
import { linkAliases, withLineFeeds } from "./linear-parsing.ts";

export interface OneDocumentOptions {
  /** With `failsafe`, every scalar is the text that was typed. */
  readonly schema: "core" | "failsafe";
}

export interface OneDocument {
  readonly document: Document;
  /** See `linkAliases`. */
  readonly repeatedLength: number;
  /** Returns an error that starts with `NAME:LINE:COLUMN`. Without a node, that is the start of the file. */
  invalid(node: Node | null | undefined, problem: string): Error;
}

export const quoteIt = "put a value with special characters in quotes";

/** The parser's messages for these errors never quote the source, in which any value may be a secret. */
const unquotingCodes: readonly YAMLError["code"][] = [
  "BAD_INDENT",
  "BLOCK_AS_IMPLICIT_KEY",
  "MISSING_CHAR",
  "MULTILINE_IMPLICIT_KEY",
  "TAB_AS_INDENT",
];

export const templateProblem = `expected YAML, found a template's placeholder: render the template, or ${quoteIt}`;

/** Text that is copied from a web page can have U+00A0 as its indentation, or after a key. */
export const hasNoBreakSpace = (line: string): boolean => /^ *(?:[^\s:]+:)?\u00a0/.test(line);
export const noBreakSpaceProblem = "this line has a no-break space (U+00A0), expected an ordinary space";

/** `line` is that of the error. */
function describeError({ code, message }: YAMLError, line: string): string {
  if (code === "TAG_RESOLVE_FAILED")
    return `a word that starts with "!" is a tag, which is not supported: ${quoteIt}`;
  if (/^[^"'#]*(?:\{[{%]|<%)/.test(line)) return templateProblem;
  if (hasNoBreakSpace(line)) return noBreakSpaceProblem;

  return unquotingCodes.includes(code)
    ? `expected YAML or JSON: ${message}; ${quoteIt}`
    : `invalid YAML: check the indentation, and ${quoteIt}`;
}

/** @throws Error that starts with `NAME:LINE:COLUMN` if the text is malformed, or a map repeats a key. */
export function parseOneDocument(text: string, name: string, options: OneDocumentOptions): OneDocument {
  try {
    return parse(text, name, options);
  } catch (cause) {
    // Neither the parser's stack overflow nor the limit of `linkAliases` has a position.
    if (!(cause instanceof RangeError)) throw cause;
    throw new Error(`${name}:1:1: values are nested too deeply`, { cause });
  }
}

function parse(text: string, name: string, options: OneDocumentOptions): OneDocument {
  const { schema } = options;
  const lineCounter = new LineCounter();
  const invalidAt = (offset: number, problem: string): Error => {
    const { line, col } = lineCounter.linePos(offset);
    return new Error(`${name}:${Math.max(line, 1)}:${Math.max(col, 1)}: ${problem}`);
  };
  const invalid: OneDocument["invalid"] = (node, problem) => invalidAt(node?.range?.[0] ?? 0, problem);

  // With `uniqueKeys`, the parser would compare each key of a map with all earlier ones.
  const parserOptions = { schema, lineCounter, uniqueKeys: false, prettyErrors: false } as const;
  const document = parseDocument(withLineFeeds(text), { ...parserOptions, logLevel: "error" });

  // A value that starts with "!" would lose its first word as an unknown tag.
  const error = document.errors[0] ?? document.warnings.find(({ code }) => code === "TAG_RESOLVE_FAILED");
  if (error?.code === "MULTIPLE_DOCS")
    throw invalidAt(error.pos[0], 'expected one YAML document: remove this "---", or split the file');
  if (error) {
    const { line } = lineCounter.linePos(error.pos[0]);
    const { lineStarts } = lineCounter;
    throw invalidAt(error.pos[0], describeError(error, text.slice(lineStarts[line - 1], lineStarts[line])));
  }

  const repeatedLength = linkAliases(document);
  visit(document, {
    Alias(_, alias): void {
      if (!alias.resolve(document)) throw invalid(alias, `invalid YAML: unknown anchor; ${quoteIt}`);
    },
    Map(_, { items }): void {
      const seen = new Set<unknown>();
      for (const { key } of items) {
        if (!isScalar(key)) continue;
        if (seen.has(key.value)) throw invalid(key, "duplicate key, expected each key of a map once");
        seen.add(key.value);
      }
    },
  });
  return { document, repeatedLength, invalid };
}
