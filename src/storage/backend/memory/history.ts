/**
 * All versions in (modRevision, sub) order, stored in blocks. Appends are cheap, a lookup takes two binary
 * searches, and a removal rewrites only the affected blocks.
 */

import { binarySearch } from "../../../lib/binary-search.ts";
import type { Version } from "../backend.ts";

const blockRows = 512;

function isAfter(version: Version, revision: number, sub: number): boolean {
  return version.modRevision > revision || (version.modRevision === revision && version.sub > sub);
}

/** Returns the index of the first item that satisfies a monotonic predicate. */
const firstWhere = <T>(items: readonly T[], predicate: (item: T) => boolean): number =>
  binarySearch(items.length, (at) => predicate(items[at]!));

export class History {
  /** No block is empty. */
  #blocks: Version[][] = [];

  append(version: Version): void {
    const last = this.#blocks.at(-1);
    if (last && last.length < blockRows) last.push(version);
    else this.#blocks.push([version]);
  }

  /** Returns at most one block of versions strictly after (revision, sub); empty at the end. */
  after(revision: number, sub: number): readonly Version[] {
    const block = this.#blocks[firstWhere(this.#blocks, (b) => isAfter(b.at(-1)!, revision, sub))];
    if (!block) return [];
    return block.slice(firstWhere(block, (version) => isAfter(version, revision, sub)));
  }

  /** Removes the given versions, all of which must be present. */
  remove(versions: ReadonlySet<Version>): void {
    const touched = new Set<number>();
    for (const { modRevision, sub } of versions) {
      touched.add(firstWhere(this.#blocks, (block) => !isAfterLast(block, modRevision, sub)));
    }
    for (const i of touched) this.#blocks[i] = this.#blocks[i]!.filter((version) => !versions.has(version));
    if ([...touched].some((i) => this.#blocks[i]!.length === 0)) {
      this.#blocks = this.#blocks.filter((block) => block.length > 0);
    }
  }
}

/** Whether (revision, sub) follows the last version of the block. */
function isAfterLast(block: readonly Version[], revision: number, sub: number): boolean {
  const last = block.at(-1)!;
  return last.modRevision < revision || (last.modRevision === revision && last.sub < sub);
}
