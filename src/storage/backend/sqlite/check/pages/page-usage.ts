/**
 * Checks that each page has exactly one use, which is the one that the pointer map records. SQLite allocates
 * pages from the free list and moves them by the pointer map, so an error in either destroys data later.
 * @see https://sqlite.org/fileformat2.html, "The Freelist" and "Pointer Map or Ptrmap Pages"
 */
import { IntegerSet } from "../integer-set.ts";
import { type DatabasePages, uint32At } from "./database-pages.ts";

/** The types of the pointer map. */
export const PageUse = { root: 1, free: 2, firstOverflow: 3, laterOverflow: 4, child: 5 } as const;
export type PageUse = (typeof PageUse)[keyof typeof PageUse];

/** An entry of the pointer map has a type of one byte, and the number of the parent page. */
const mapEntryBytes = 5;
/** The page at this offset is never used. */
const lockOffset = 2 ** 30;

/** Offsets in the database's header. */
const firstTrunkAt = 32;
const freeCountAt = 36;
const largestRootAt = 52;

export interface PageFindings {
  /** A problem that SQLite rejects, or that cannot change a response. */
  corruptPage(problem: string): void;
  /** A problem that can make a later write overwrite or lose a page that is in use. */
  misusedPage(problem: string): void;
}

export class PageUsage {
  readonly #pages: DatabasePages;
  readonly #findings: PageFindings;
  readonly #lockPage: number;
  /** The pointer map, by page number. It takes 1.25 MiB for each GiB of the database. */
  readonly #map = new Map<number, Uint8Array>();
  readonly #claimed = new IntegerSet();
  #largestRoot = 0;

  constructor(pages: DatabasePages, findings: PageFindings) {
    this.#pages = pages;
    this.#findings = findings;
    this.#lockPage = lockOffset / pages.pageSize + 1;
  }

  /**
   * Records that `page` has this use. `parent` is 0 for a root and a free page. Returns false if the page
   * does not exist or has another use, so that a walk ends even if the pointers form a cycle.
   */
  claim(page: number, use: PageUse, parent: number): boolean {
    if (!this.#isUsable(page)) {
      const source = parent === 0 ? "the schema or the free list" : `page ${parent}`;
      const problem = `${source} refers to page ${page}, which cannot be used`;

      // With a stale header, the database ends before the file, and a write would allocate the page again.
      const isBeyondEnd = page > this.#pages.count && page <= this.#pages.countInFile;
      if (isBeyondEnd) this.#findings.misusedPage(problem);
      else this.#report(problem);
      return false;
    }
    if (this.#claimed.has(page)) {
      const what = use === PageUse.free ? "both free and in use" : "used twice";
      this.#findings.misusedPage(`page ${page} is ${what}`);
      return false;
    }

    this.#claimed.add(page);
    if (use === PageUse.root) this.#largestRoot = Math.max(this.#largestRoot, page);
    this.#checkMapEntry(page, use, parent);
    return true;
  }

  /** Claims the free pages, and reports those that are left. Call once, after all tables have been read. */
  finish(): void {
    const header = this.#pages.read(1);
    const free = this.#claimFreeList(uint32At(header, firstTrunkAt));
    const expected = uint32At(header, freeCountAt);
    if (free !== expected) this.#report(`the free list has ${free} pages, ${expected} expected`);

    if (uint32At(header, largestRootAt) !== this.#largestRoot)
      this.#report("the header has a wrong number for the largest root page");

    let unused = 0;
    for (let page = 1; page <= this.#pages.count; page++) {
      if (this.#isUsable(page) && !this.#claimed.has(page)) unused++;
    }
    if (unused > 0) this.#report(`${unused} pages are neither free nor in use`);
  }

  /** Returns the number of free pages. Each trunk has the next trunk, a count, and that many free pages. */
  #claimFreeList(firstTrunk: number): number {
    let free = 0;
    for (let trunk = firstTrunk; trunk !== 0;) {
      if (!this.claim(trunk, PageUse.free, 0)) break;

      const bytes = this.#pages.read(trunk);
      const count = uint32At(bytes, 4);
      const end = 8 + 4 * count;
      if (end > this.#pages.usableBytes) {
        this.#report(`page ${trunk} of the free list is malformed`);
        break;
      }

      for (let at = 8; at < end; at += 4) this.claim(uint32At(bytes, at), PageUse.free, 0);
      free += 1 + count;
      trunk = uint32At(bytes, 0);
    }
    return free;
  }

  #isUsable(page: number): boolean {
    if (page === 1) return true;
    return page > 1 && page <= this.#pages.count && page !== this.#lockPage && page !== this.#mapPageOf(page);
  }

  #checkMapEntry(page: number, use: PageUse, parent: number): void {
    // The first page has no entry.
    if (page === 1) return;

    const mapPage = this.#mapPageOf(page);
    let entries = this.#map.get(mapPage);
    if (entries === undefined) {
      entries = this.#pages.read(mapPage);
      this.#map.set(mapPage, entries);
    }

    const at = mapEntryBytes * (page - mapPage - 1);
    const mappedUse = entries[at]!;
    const mappedParent = uint32At(entries, at + 1);
    if (mappedUse === use && mappedParent === parent) return;

    // SQLite rejects zeros and garbage, but acts on an entry that was once valid.
    const problem = `page ${page} has a wrong entry in the pointer map`;
    const isKnownUse = mappedUse >= PageUse.root && mappedUse <= PageUse.child;
    if (isKnownUse && mappedParent <= this.#pages.count) this.#findings.misusedPage(problem);
    else this.#report(problem);
  }

  #report(problem: string): void {
    this.#findings.corruptPage(problem);
  }

  /** Page 2 is the first page of the map. Each one is followed by the pages that it describes. */
  #mapPageOf(page: number): number {
    const entriesPerPage = Math.floor(this.#pages.usableBytes / mapEntryBytes);
    const mapPage = page - ((page - 2) % (entriesPerPage + 1));
    return mapPage === this.#lockPage ? mapPage + 1 : mapPage;
  }
}
