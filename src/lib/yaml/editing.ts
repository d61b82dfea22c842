/** Edits a parsed document without a change to the values that the edit does not name. */
import { type Document, isAlias, type Node, Scalar, visit } from "yaml";

/** The keys that refer to `anchored` keep its value. */
export function detachAliases(document: Document, anchored: Node): void {
  const copy = (): Node => Object.assign(anchored.clone() as Node, { anchor: undefined, comment: null });
  visit(document, {
    Node: (_, node) => (isAlias(node) && node.resolve(document) === anchored ? copy() : undefined),
  });
}

/** @throws Error that starts with `name` if the package cannot write what it has read. */
export function editedText(document: Document, name: string): string {
  // The package would write the comment of an empty block scalar as its value.
  visit(document, {
    Scalar(_, node): void {
      const isBlock = node.type === Scalar.BLOCK_LITERAL || node.type === Scalar.BLOCK_FOLDED;
      if (isBlock && node.value === "") node.type = Scalar.QUOTE_DOUBLE;
    },
  });

  try {
    return document.toString({ lineWidth: 0 });
  } catch (cause) {
    throw new Error(`${name} cannot be rewritten: write it without anchors and "?" keys`, { cause });
  }
}
