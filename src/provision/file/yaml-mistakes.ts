/** Rejects valid YAML that does not mean what its author has evidently written. */
import { isCollection, isMap, isNode, isScalar, type Node, type Pair, visit } from "yaml";
import {
  hasNoBreakSpace,
  noBreakSpaceProblem,
  type OneDocument,
  quoteIt,
  templateProblem,
} from "../../lib/yaml/one-document.ts";
import {
  hasMultilineKey,
  multilineKeyProblem,
  unusedAnchorProblem,
  withUnusedAnchor,
} from "../../lib/yaml/swallowed-text.ts";

const commentProblem =
  'this text has a comment or a missing comma: a comment starts with "#", and other text needs quotes';

/** @throws Error that starts with `NAME:LINE:COLUMN`, and quotes no text. */
export function checkPunctuation({ document, invalid }: OneDocument, text: string): void {
  const [anchored] = withUnusedAnchor(document);
  if (anchored) throw invalid(anchored, `${unusedAnchorProblem}: remove it, or put the value in quotes`);

  visit(document, {
    Pair(_, pair, ancestors): void {
      const parent = ancestors.at(-1) as Node;
      const problem = problemOf(pair, isMap(parent) && parent.flow === true, text);
      if (problem) throw invalid(isNode(pair.key) ? pair.key : parent, problem);
    },

    Scalar(_, scalar, ancestors): void {
      const isInBrackets = ancestors.some((node) => isCollection(node) && node.flow === true);
      if (isInBrackets && scalar.type === "PLAIN" && /\s\/[/*]/.test(scalar.source!))
        throw invalid(scalar, commentProblem);

      const isMisspaced = scalar.type === "PLAIN" && hasNoBreakSpace(scalar.source!);
      if (isMisspaced && startsLine(text, scalar.range![0])) throw invalid(scalar, noBreakSpaceProblem);

      // As in `limit: >5`.
      const isBlock = scalar.type === "BLOCK_FOLDED" || scalar.type === "BLOCK_LITERAL";
      if (isBlock && scalar.source === "") {
        throw invalid(scalar, `">" and "|" start a block of text, but this one is empty: ${quoteIt}`);
      }
    },
  });
}

function startsLine(text: string, at: number): boolean {
  let start = at;
  while (text[start - 1] === " ") start--;
  return start === 0 || text[start - 1] === "\n" || text[start - 1] === "\r";
}

function problemOf(pair: Pair, isInBraces: boolean, text: string): string | undefined {
  const { key, value } = pair;

  // `{{ name }}` is a map whose key is a map.
  if (isInBraces && isMap(key)) return templateProblem;
  if (hasMultilineKey(pair, text)) return multilineKeyProblem;

  const plainKey = isScalar(key) && key.type === "PLAIN" ? key.source! : "";
  if (isInBraces && /^\/\/|^\/\*(?:\s|.*\*\/)|\s(?:"[^"]*"|'[^']*')$/s.test(plainKey)) return commentProblem;
  if (plainKey.endsWith("\u00a0")) return noBreakSpaceProblem;
  if (plainKey.includes("\ufeff"))
    return "this key has a byte order mark, as from joining two files: remove it";

  if (value !== null) return undefined;
  return `expected a colon, a space and a value after each key of a map: add them, or ${quoteIt}`;
}
