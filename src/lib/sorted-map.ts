import sortedBtree, { simpleComparator } from "sorted-btree";

/**
 * The package is CommonJS. Depending on the runtime or bundler, its default export is the class or
 * `module.exports`.
 */
const BTree = (sortedBtree as { default?: typeof sortedBtree }).default ?? sortedBtree;

/**
 * A B+ tree with string keys. Strings compare by UTF-16 code unit, which is byte order for binary keys
 * (binary-key.ts). An insertion or deletion invalidates all iterators.
 */
export class SortedMap<V> extends BTree<string, V> {
  constructor() {
    super(undefined, simpleComparator);
  }
}
