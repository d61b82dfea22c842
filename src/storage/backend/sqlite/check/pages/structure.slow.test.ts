/** Pages whose rows are all intact, but which SQLite would misread, or destroy with a later write. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { toBinaryKey } from "../../../../../lib/binary-key.ts";
import { sqliteDriver } from "../../../../../runtime/sqlite/sqlite-driver.ts";
import { referenceCheck } from "../../../testing/reference-check.ts";
import { type AgedStore, agedStore, putStore } from "../../../testing/stale-pages.ts";
import { openReader } from "../../format/connection.ts";
import { fileName, type KeyColumns } from "../../format/schema.ts";
import { checkOnce } from "../check.ts";
import type { Columns } from "./columns.ts";
import { DatabaseFiles, DatabasePages } from "./database-pages.ts";
import { PageUsage, PageUse } from "./page-usage.ts";
import { TableReader } from "./table-reader.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-structure-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** A database file, with views of its pages. */
class Image {
  readonly bytes: Buffer;
  readonly roots: Readonly<Record<string, number>>;
  readonly pageSize: number;

  constructor(bytes: Buffer, roots: Readonly<Record<string, number>>) {
    this.bytes = Buffer.from(bytes);
    this.roots = roots;
    this.pageSize = bytes.readUInt16BE(16);
  }

  page(number: number): Buffer {
    return this.bytes.subarray((number - 1) * this.pageSize, number * this.pageSize);
  }

  /** The first trunk page of the free list. */
  get trunk(): Buffer {
    return this.page(this.bytes.readUInt32BE(32));
  }

  mapEntry(number: number): Buffer {
    const index = (number - 2) % (Math.floor(this.pageSize / 5) + 1);
    return this.page(number - index).subarray(5 * (index - 1), 5 * index);
  }

  /** The number of a child of the table's root. */
  child(table: string, index: number): number {
    const page = this.page(this.roots[table]!);
    return page.readUInt32BE(page.readUInt16BE(12 + 2 * index));
  }

  leaf(table: string, index = 1): Buffer {
    return this.page(this.child(table, index));
  }

  /** The first page after the pointer map's first page for which `matches` is true. */
  find(matches: (page: Buffer, use: number) => boolean): Buffer {
    for (let number = 3; number <= this.pageSize / 5; number++) {
      if (matches(this.page(number), this.mapEntry(number)[0]!)) return this.page(number);
    }
    assert.fail("the store has no such page");
  }
}

function swap(a: Buffer, b: Buffer): void {
  const copy = Buffer.from(a);
  b.copy(a);
  copy.copy(b);
}

function add32(bytes: Buffer, at: number, change: number): void {
  bytes.writeUInt32BE(bytes.readUInt32BE(at) + change, at);
}

/** Changes the divider after the first leaf of `log`, whose last byte is the lowest. */
function moveDivider(image: Image, lowestBits: number): void {
  const page = image.page(image.roots["log"]!);
  let at = page.readUInt16BE(12) + 4;
  while (page[at]! >= 0x80) page[at++] = lowestBits | 0x80;
  page[at] = lowestBits;
}

/** SQLite notices this only when it writes to the page, so the reference does not report it. */
const overlappingContent = "a content area that overlaps the cell pointers";

const cases: readonly (readonly [name: string, edit: (image: Image) => unknown, finds: RegExp])[] = [
  [
    "a page that is both free and in use",
    (image) => image.trunk.writeUInt32BE(image.child("cur", 1), 8),
    /page \d+ is both free and in use/,
  ],
  ["a free page beyond the file", (image) => image.trunk.writeUInt32BE(9999, 8), /page 9999, which cannot/],
  ["a free page of the pointer map", (image) => image.trunk.writeUInt32BE(2, 8), /page 2, which cannot/],
  ["an overfull trunk", (image) => image.trunk.writeUInt32BE(127, 4), /of the free list is malformed/],
  ["a wrong number of free pages", (image) => add32(image.bytes, 36, -1), /the free list has \d+ pages/],
  [
    "a page that has left the free list",
    (image) => {
      add32(image.bytes, 36, -1);
      add32(image.trunk, 4, -1);
    },
    /1 pages are neither free nor in use/,
  ],
  ["a wrong largest root", (image) => add32(image.bytes, 52, -1), /the largest root page/],
  [
    "a wrong type in the pointer map",
    (image) => image.mapEntry(image.child("log", 1)).writeUInt8(PageUse.free),
    /wrong entry in the pointer map/,
  ],
  [
    "a wrong parent in the pointer map",
    (image) => add32(image.mapEntry(image.child("log", 1)), 1, 1),
    /wrong entry in the pointer map/,
  ],
  [
    "exchanged leaves of cur",
    (image) => swap(image.leaf("cur", 0), image.leaf("cur", 1)),
    /keys that are out of/,
  ],
  [
    "exchanged leaves of log",
    (image) => swap(image.leaf("log", 0), image.leaf("log", 1)),
    /rows that are out of/,
  ],
  ["a divider below its rows", (image) => moveDivider(image, 0), /rows that are out of order/],
  ["a divider above the next rows", (image) => moveDivider(image, 0x7f), /rows that are out of order/],
  [
    "exchanged cells",
    (image) => swap(image.leaf("cur").subarray(10, 12), image.leaf("cur").subarray(12, 14)),
    /keys that are out of order/,
  ],
  [
    "two pointers to one cell",
    (image) => {
      const leaf = image.leaf("cur");
      const count = leaf.readUInt16BE(3);
      leaf.copy(leaf, 8 + 2 * count, 8, 10);
      leaf.writeUInt16BE(count + 1, 3);
    },
    /of cur is malformed/,
  ],
  ["a wrong number of fragmented bytes", (image) => image.leaf("cur")[7]!++, /of cur is malformed/],
  ["a leaf of another kind of tree", (image) => image.leaf("cur").writeUInt8(13), /of cur is malformed/],
  [
    "an empty leaf",
    (image) => image.leaf("cur").fill(0, 1, 8).writeUInt16BE(image.pageSize, 5),
    /of cur is malformed/,
  ],
  [
    "an interior page in place of a leaf",
    (image) => image.page(image.roots["cur"]!).copy(image.leaf("cur")),
    /of cur is not a leaf/,
  ],
  [
    "a free block that overlaps a cell",
    (image) => {
      const page = image.find((bytes, use) => use === PageUse.child && bytes.readUInt16BE(1) !== 0);
      const sizeAt = page.readUInt16BE(1) + 2;
      page.writeUInt16BE(page.readUInt16BE(sizeAt) + 1, sizeAt);
    },
    /is malformed/,
  ],
  [
    "an overflow page after the end of a row",
    (image) => {
      const isLast = (bytes: Buffer, use: number) =>
        use === PageUse.firstOverflow && bytes.readUInt32BE() === 0;
      image.find(isLast).writeUInt32BE(3);
    },
    /has a malformed row/,
  ],
  [
    "a divider that is shorter than its cell",
    (image) => {
      const page = image.page(image.roots["cur"]!);
      page[page.readUInt16BE(12) + 6]! -= 2;
    },
    /has a malformed row/,
  ],
  [
    "a cell that ends after its page",
    (image) => {
      const leaf = image.leaf("cur");
      const starts = Array.from({ length: leaf.readUInt16BE(3) }, (_, i) => leaf.readUInt16BE(8 + 2 * i));
      const last = Math.max(...starts);
      leaf.fill(0, 1, 8).writeUInt16BE(1, 3);
      for (const at of [5, 8]) leaf.writeUInt16BE(last, at);
      leaf[last] = image.pageSize - last;
    },
    /of cur is malformed/,
  ],
  [
    overlappingContent,
    (image) => {
      const leaf = image.leaf("log");
      const content = 8 + 2 * leaf.readUInt16BE(3) - 1;
      leaf.writeUInt8(leaf[7]! + leaf.readUInt16BE(5) - content, 7);
      leaf.writeUInt16BE(content, 5);
    },
    /of log is malformed/,
  ],
  [
    "a free block that follows itself",
    (image) => {
      const page = image.find((bytes, use) => use === PageUse.child && bytes.readUInt16BE(1) !== 0);
      page.writeUInt16BE(page.readUInt16BE(1), page.readUInt16BE(1));
    },
    /is malformed/,
  ],
  [
    "leaves at different depths",
    (image) => {
      const deeper = image.leaf("cur", 0);
      image.page(image.roots["cur"]!).copy(deeper);
      for (let i = 0; i < deeper.readUInt16BE(3); i++)
        deeper.writeUInt32BE(9999, deeper.readUInt16BE(12 + 2 * i));
      deeper.writeUInt32BE(image.child("cur", 1), 8);
    },
    /of cur is a leaf at the wrong depth/,
  ],
  [
    "a column that is shorter than its cell",
    (image) => {
      const leaf = image.leaf("cur", 3);
      // The cell's size and the size of its header precede the type of its key.
      leaf[leaf.readUInt16BE(8) + 2]! -= 2;
    },
    /has a malformed row/,
  ],
];

describe("the pages of a store", () => {
  const copy = join(root, "copy");
  let store: AgedStore;
  let roots: Record<string, number>;

  before(async () => {
    const dir = mkdtempSync(join(root, "store-"));
    store = await agedStore(dir, 1, "a compaction");
    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    const rows = db.prepare<{ name: string; rootpage: number }>("SELECT * FROM sqlite_schema").all();
    roots = Object.fromEntries(rows.map(({ name, rootpage }) => [name, rootpage]));
    db.close();
  });

  it("yield every row once, also in several sweeps", async (t) => {
    putStore(copy, store);
    const files = new DatabaseFiles(join(copy, fileName));
    const db = openReader(await sqliteDriver(), files.file, 0);
    t.after(() => {
      db.close();
      files.close();
    });
    const pages = new DatabasePages(files, db);
    assert.throws(() => pages.read(pages.count + 1), /the file is truncated/);
    const expected = db.prepare<KeyColumns>("SELECT * FROM cur").all();

    for (const queuedBytesMax of [1, 500, undefined]) {
      const keys: string[] = [];
      const visitor = { visit: (columns: Columns) => keys.push(toBinaryKey(columns.blob(0)!)) };
      const table = { name: "cur", rootPage: roots["cur"]!, columns: 2, keyColumns: 1 };
      const findings = {
        corruptPage: assert.fail,
        misusedPage: assert.fail,
        skippedRows: assert.fail,
        keysOutOfOrder: assert.fail,
      };
      new TableReader(pages, new PageUsage(pages, findings), table, visitor, findings, queuedBytesMax).read();
      assert.deepEqual(
        keys.sort(),
        expected.map(({ key }) => toBinaryKey(key)),
      );
    }
  });

  for (const [name, edit, finds] of cases) {
    it(`are reported for ${name}`, async () => {
      const image = new Image(store.files.get(fileName)!, roots);
      edit(image);
      putStore(copy, store);
      writeFileSync(join(copy, fileName), image.bytes);

      const { problems, hasOnlyCorruptRows } = await checkOnce(copy);
      assert.match(problems.join("\n"), finds);
      assert.equal(hasOnlyCorruptRows, false);
      if (name !== overlappingContent) assert.notDeepEqual((await referenceCheck(copy)).problems, []);
    });
  }
});
