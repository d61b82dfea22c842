/**
 * Reads a bbolt database page by page from an untrusted file. Reads are bounded by the file size, and memory
 * by the largest node.
 */
import { concatBytes } from "../../lib/bytes.ts";
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { FileBlockCache } from "./block-cache.ts";
import type { BlockChecksums } from "./block-checksums.ts";
import {
  BboltCorruptError,
  bucketHeaderBytes,
  type Meta,
  metaBytes,
  pageHeaderBytes,
  readMeta,
} from "./format.ts";
import { NodePage, PageError, type PageHeader, readPageHeader } from "./node-page.ts";

/** The range of page sizes that bbolt probes when the page size is unknown. */
const pageBytesMin = 1024;
const pageBytesMax = 16 * 1024 * 1024;
/**
 * A page and its overflow pages are read at once, so their size is limited. The limit is far above any value
 * that etcd accepts.
 */
const nodeBytesMax = 1024 * 1024 * 1024;

/** The location of a bucket's rows: a root page, or an inline page stored in the bucket's own row. */
export type BucketRoot = { readonly page: number } | { readonly inline: NodePage };

/** The part of a streamed file that has not been read yet. */
export interface FileTail {
  /** Returns the next `bytes`, or fewer at the end of the stream. */
  take(bytes: number): Promise<Uint8Array>;
}

type PageSource = Pick<DiskFile, "read" | "close">;

export class DatabaseFile {
  readonly path: string;
  readonly meta: Meta;
  readonly #file: PageSource;
  readonly #blocks: FileBlockCache;
  /** The pages from this one on can only be read in order, from `#tail`. */
  readonly #tailPage: number;
  #tail: FileTail | undefined;

  private constructor(path: string, file: PageSource, sizeBytes: number, meta: Meta) {
    this.path = path;
    this.meta = meta;
    this.#file = file;
    this.#blocks = new FileBlockCache(file, sizeBytes);
    this.#tailPage = Math.min(meta.pageCount, Math.floor(sizeBytes / meta.pageBytes));
  }

  /** Opens a database of which only `head`, the pages up to the root page, has arrived. */
  static streamed(meta: Meta, head: Uint8Array, tail: FileTail): DatabaseFile {
    const read = async (into: Uint8Array, position: number) => {
      const bytes = head.subarray(position, position + into.length);
      into.set(bytes);
      return bytes.length;
    };
    const file = new DatabaseFile("incoming snapshot", { read, close: async () => {} }, head.length, meta);
    file.#tail = tail;
    return file;
  }

  /**
   * Opens a database. Data after the last page (a checksum, preallocated space) is ignored.
   * @throws BboltCorruptError if neither meta page is valid or the file is truncated.
   */
  static async open(disk: Disk, path: string, checksums?: BlockChecksums): Promise<DatabaseFile> {
    const opened = await disk.open(path, "read");
    const file = checksums?.verifying(opened, disk, path) ?? opened;
    try {
      const sizeBytes = await file.size();
      const meta = await findMeta(path, file, sizeBytes);
      checkMeta(path, meta, sizeBytes);
      return new DatabaseFile(path, file, sizeBytes, meta);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Size of the database, excluding any data after its last page. */
  get bytes(): number {
    return this.meta.pageCount * this.meta.pageBytes;
  }

  /** Returns a tree node, synchronously if it is cached. */
  node(id: number): NodePage | Promise<NodePage> {
    this.#checkId(id);
    const { pageBytes } = this.meta;
    const first = this.#blocks.peek(id * pageBytes, pageBytes);
    if (first === undefined) return this.#readNode(id);
    const header = this.#header(id, first);
    if (header.overflow > 0) return this.#readNode(id);
    return this.#parse(id, first);
  }

  /** Whether the tree at `root` must be read with `tailNodes`. */
  isInTail(root: number): boolean {
    return this.#tail !== undefined && root >= this.#tailPage;
  }

  /**
   * Yields the remaining nodes of a streamed file, which must form the tree at `root`: its leaves in order,
   * and its root last.
   */
  async *tailNodes(root: number): AsyncGenerator<NodePage, void, undefined> {
    const { pageBytes, pageCount } = this.meta;
    const take = async (id: number, length: number) => {
      const bytes = await this.#tail!.take(length);
      return bytes.length === length ? bytes : this.fail(id, "the file is truncated");
    };
    for (let id = this.#tailPage; id < pageCount;) {
      const first = await take(id, pageBytes);
      const { overflow } = this.#header(id, first);
      const node = this.#parse(
        id,
        overflow === 0 ? first : concatBytes([first, await take(id, overflow * pageBytes)]),
      );
      id += 1 + overflow;
      if ((id === pageCount) !== (node.id === root)) this.fail(root, "is not the last node of the file");
      yield node;
    }
  }

  /**
   * Reads a streamed file to its end, where its source verifies it. The rows read so far are valid only if
   * this resolves.
   */
  async finish(): Promise<void> {
    while (this.#tail !== undefined) {
      const page = await this.#tail.take(this.meta.pageBytes);
      if (page.length === 0) return;
    }
  }

  /** Returns the header and all bytes of a page of any type. */
  async raw(id: number): Promise<{ header: PageHeader; bytes: Uint8Array }> {
    this.#checkId(id);
    const { pageBytes } = this.meta;
    const first = await this.#read(id, pageBytes);
    const header = this.#header(id, first);
    if (header.overflow === 0) return { header, bytes: first };
    return { header, bytes: await this.#read(id, (header.overflow + 1) * pageBytes) };
  }

  /** Parses the value of a bucket's row. `page` is the page that contains the row. */
  bucketRoot(page: number, value: Uint8Array): BucketRoot {
    if (value.length < bucketHeaderBytes) this.fail(page, "bucket header is too short");
    const root = Number(new DataView(value.buffer, value.byteOffset, value.length).getBigUint64(0, true));
    if (root !== 0) return { page: root };
    if (value.length < bucketHeaderBytes + pageHeaderBytes) this.fail(page, "inline bucket is too short");
    const inline = this.#parse(page, value.subarray(bucketHeaderBytes));
    if (!inline.isLeaf) this.fail(page, "inline bucket is not a leaf");
    return { inline };
  }

  /** Throws a BboltCorruptError for a page of this file. */
  fail(page: number, reason: string): never {
    throw new BboltCorruptError(this.path, page, reason);
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #readNode(id: number): Promise<NodePage> {
    const { bytes } = await this.raw(id);
    return this.#parse(id, bytes);
  }

  #parse(id: number, bytes: Uint8Array): NodePage {
    try {
      return new NodePage(id, bytes);
    } catch (error) {
      if (error instanceof PageError) this.fail(id, error.message);
      throw error;
    }
  }

  #header(id: number, page: Uint8Array): PageHeader {
    const header = readPageHeader(page);
    if (header.id !== id) this.fail(id, `header has page ID ${header.id}`);
    if (id + header.overflow >= this.meta.pageCount) this.fail(id, "overflow extends beyond the last page");
    const bytes = (header.overflow + 1) * this.meta.pageBytes;
    if (bytes > nodeBytesMax) this.fail(id, `has ${bytes} bytes, which exceeds the maximum node size`);
    return header;
  }

  #checkId(id: number): void {
    if (id < 2 || id >= this.#tailPage) this.fail(id, "is referenced but out of range");
  }

  async #read(id: number, length: number): Promise<Uint8Array> {
    const position = id * this.meta.pageBytes;
    const cached = this.#blocks.peek(position, length);
    if (cached !== undefined) return cached;
    try {
      return await this.#blocks.read(position, length);
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException;
      if (code !== undefined) throw cause;
      throw new BboltCorruptError(this.path, id, message);
    }
  }
}

/** Returns the valid meta page with the higher transaction ID. */
async function findMeta(path: string, file: PageSource, sizeBytes: number): Promise<Meta> {
  const first = await metaAt(file, 0, sizeBytes);
  const sizes = "error" in first ? allPageSizes() : [first.pageBytes];
  for (const size of sizes) {
    const second = await metaAt(file, size, sizeBytes);
    if ("error" in second || second.pageBytes !== size) continue;
    return "error" in first || second.txid > first.txid ? second : first;
  }
  if (!("error" in first)) return first;
  throw new BboltCorruptError(path, undefined, `invalid database: ${first.error}`);
}

function* allPageSizes(): Generator<number, void, undefined> {
  for (let size = pageBytesMin; size <= pageBytesMax; size *= 2) yield size;
}

async function metaAt(
  file: PageSource,
  position: number,
  sizeBytes: number,
): Promise<Meta | { error: string }> {
  const length = pageHeaderBytes + metaBytes;
  if (position + length > sizeBytes) return { error: "the file is too short" };

  const bytes = new Uint8Array(length);
  const count = await file.read(bytes, position);
  if (count < length) return { error: "the file is too short" };
  return readMeta(new DataView(bytes.buffer), pageHeaderBytes);
}

function checkMeta(path: string, meta: Meta, sizeBytes: number): void {
  const { pageBytes, pageCount, rootPage, freelistPage } = meta;
  const fail = (reason: string): never => {
    throw new BboltCorruptError(path, undefined, `invalid database: ${reason}`);
  };
  if (pageBytes < pageBytesMin || pageBytes > pageBytesMax || !Number.isInteger(Math.log2(pageBytes))) {
    fail(`unsupported page size ${pageBytes}`);
  }
  if (pageCount * pageBytes > sizeBytes) {
    fail(
      `the file is truncated: it has ${sizeBytes} bytes, but its ${pageCount} pages need ${pageCount * pageBytes}`,
    );
  }
  if (rootPage < 2 || rootPage >= pageCount)
    fail(`root page ${rootPage} is out of range (${pageCount} pages)`);
  if (freelistPage !== undefined && (freelistPage < 2 || freelistPage >= pageCount)) {
    fail(`freelist page ${freelistPage} is out of range (${pageCount} pages)`);
  }
}
