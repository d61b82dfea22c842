/** Finds the places where YAML's punctuation takes text that was probably meant as a value. */
import { type Document, isScalar, type Node, type Pair, type Scalar, visit } from "yaml";

/**
 * Returns the unquoted scalars whose anchor no alias uses. Their author has probably written a value that
 * starts with "&". The aliases must have been linked.
 */
export function withUnusedAnchor(document: Document): Set<Node> {
  const unused = new Set<Node>();
  visit(document, {
    Scalar(_, scalar): void {
      if (scalar.anchor !== undefined && isPlain(scalar)) unused.add(scalar);
    },
    Alias(_, alias): void {
      unused.delete(alias.resolve(document)!);
    },
  });
  return unused;
}

export const unusedAnchorProblem = 'a value that starts with "&" is an anchor, which no alias uses';

const isPlain = ({ type }: Scalar): boolean => type === "PLAIN" || type === undefined;

/** More than the space that anyone puts between "?" and its key. */
const lookBehindLength = 200;
/** Comments, an anchor and a tag may follow the "?". */
const explicitKeyStart = /(?:^|[\s[{,])\?(?:\s+(?:#.*$|[&!]\S*))*(?![\s\S])/m;

/**
 * Whether an unquoted key runs over several lines to its colon. Within brackets, a `//` comment joins the
 * next key in this way. etcd's parser rejects such a key, unless "?" introduces it.
 */
export function hasMultilineKey({ key, value }: Pair, text: string): boolean {
  if (!isScalar(key) || !isPlain(key) || !key.range || value === null) return false;

  const [start, end] = key.range;
  if (!/[\r\n]/.test(text.slice(start, end))) return false;
  return !explicitKeyStart.test(text.slice(Math.max(0, start - lookBehindLength), start).trimEnd());
}

export const multilineKeyProblem =
  'an unquoted key must be on one line; a comment starts with "#", not with "//"';
