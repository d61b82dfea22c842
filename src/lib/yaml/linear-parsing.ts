/** Keeps the time and memory of the `yaml` package in proportion to its input, and within a limit. */
import { type Alias, type Document, isAlias, Lexer, type Node, visit } from "yaml";

/** A lone carriage return is a line break in YAML, but not to the package. Every offset stays. */
export const withLineFeeds = (text: string): string => text.replace(/\r(?!\n)/g, "\n");

/**
 * The parser takes about 400 bytes for each token, however short. Counting them takes no memory. A scalar is
 * two tokens, and each indicator, comment, space and line break is one. Returns undefined above `tokensMax`.
 */
export function countTokens(text: string, tokensMax: number): number | undefined {
  let count = 0;
  for (const _ of new Lexer().lex(withLineFeeds(text))) if (++count > tokensMax) return undefined;
  return count;
}

/** A level of maps is two ancestors: the map and its pair. No reader accepts more than 100 levels. */
const ancestorsMax = 256;

/**
 * Lets each alias find its anchor at once, where the package would search the document. Returns the length of
 * the text that the aliases repeat, without that of the aliases within it.
 * @throws RangeError if the document is nested too deeply, as the parser does when its stack overflows.
 */
export function linkAliases(document: Document): number {
  const anchors = new Map<string, ReturnType<Alias["resolve"]>>();
  let repeatedLength = 0;

  visit(document, {
    Node(_, node: Node, ancestors): void {
      // Every visit copies the ancestors at each level, which takes memory in the square of the depth.
      if (ancestors.length > ancestorsMax) throw new RangeError("values are nested too deeply");

      if (isAlias(node)) {
        const target = anchors.get(node.source);
        const [start, end] = target?.range ?? [0, 0];
        repeatedLength += end - start;
        node.resolve = () => target;
      } else if (node.anchor !== undefined) anchors.set(node.anchor, node);
    },
  });
  return repeatedLength;
}
