/**
 * An in-memory disk with realistic failures, for WAL tests and the simulation. It loses unsynced data sector
 * by sector in any order, and fails operations on demand.
 */
import type { Disk, DiskFile, OpenMode } from "../disk.ts";
import type { Prng } from "./prng.ts";

/** Sector writes are atomic. */
const sectorBytes = 512;

export type DiskOperationKind =
  | "list"
  | "makeDir"
  | "open"
  | "rename"
  | "remove"
  | "syncDir"
  | "size"
  | "read"
  | "write"
  | "writeDurably"
  /** The second phase of `writeDurably`: the data is written but not yet durable. */
  | "persist"
  | "sync"
  | "truncate"
  | "close";

export interface DiskOperation {
  readonly kind: DiskOperationKind;
  readonly path: string;
  /** `position` and `length` apply to reads and writes. */
  readonly position: number;
  readonly length: number;
}

/** A fault to inject into one operation. */
export interface DiskFault {
  /** The error's code, such as "ENOSPC". */
  readonly code: string;
  /** Number of bytes written before the write fails. Defaults to 0. */
  readonly writtenBytes?: number;
  /** Makes a read succeed, but return zeros. */
  readonly returnsZeros?: boolean;
}

/** Called before each operation. It may delay to simulate a slow disk, and may return a fault to inject. */
export type DiskHook = (operation: DiskOperation) => DiskFault | undefined | Promise<DiskFault | undefined>;

/** A change that a process has made. `file` identifies a file across its renames. */
export type DiskChange =
  | { readonly kind: "write"; readonly file: object; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: "truncate"; readonly file: object; readonly sizeBytes: number }
  /** `files` has all files after a creation, a rename or a removal, by path. */
  | { readonly kind: "names"; readonly files: ReadonlyMap<string, object> };

interface Node {
  /** The content visible to a process. Bytes beyond `size` are zero. */
  bytes: Uint8Array;
  size: number;
  /** The content known to be durable. */
  durable: Uint8Array;
  /** Sectors whose on-disk state is unknown. */
  readonly dirty: Set<number>;
}

type Names = Map<string, Node>;

export class FaultDisk implements Disk {
  /** The visible and the durable directory entries, keyed by full path. */
  #names: Names = new Map();
  #durableNames: Names = new Map();
  /**
   * The directory entries after each unsynced change, oldest first. File systems preserve the order of these
   * changes.
   */
  #unsynced: Names[] = [];
  readonly #dirs = new Set<string>();
  hook: DiskHook | undefined;
  #onChange: ((change: DiskChange) => void) | undefined;

  // The `Disk` interface.

  async list(dir: string): Promise<string[]> {
    await this.#runHook("list", dir);
    if (!this.#dirs.has(dir)) throw diskError("ENOENT", dir);
    const prefix = `${dir}/`;
    return [...this.#names.keys()]
      .filter((path) => path.startsWith(prefix) && !path.slice(prefix.length).includes("/"))
      .map((path) => path.slice(prefix.length));
  }

  async makeDir(dir: string): Promise<void> {
    await this.#runHook("makeDir", dir);
    this.#dirs.add(dir);
  }

  async open(path: string, mode: OpenMode): Promise<DiskFile> {
    await this.#runHook("open", path);
    let node = this.#names.get(path);
    if (mode === "create") {
      node = { bytes: new Uint8Array(0), size: 0, durable: new Uint8Array(0), dirty: new Set() };
      const created = node;
      this.#change((names) => names.set(path, created));
    }
    if (node === undefined) throw diskError("ENOENT", path);

    const runHook: RunHook = (kind, position, length) => this.#runHook(kind, path, position, length);
    return new FaultFile(path, node, mode === "read", runHook, (change) => this.#onChange?.(change));
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#runHook("rename", from);
    const node = this.#names.get(from);
    if (node === undefined) throw diskError("ENOENT", from);
    this.#change((names) => {
      names.delete(from);
      names.set(to, node);
    });
  }

  async remove(path: string): Promise<void> {
    await this.#runHook("remove", path);
    if (!this.#names.has(path)) throw diskError("ENOENT", path);
    this.#change((names) => names.delete(path));
  }

  async syncDir(dir: string): Promise<void> {
    await this.#runHook("syncDir", dir);
    this.#durableNames = new Map(this.#names);
    this.#unsynced = [];
  }

  // Test controls.

  /**
   * Returns the disk after a power failure. A random subset of unsynced sectors and a random prefix of
   * unsynced directory changes survive.
   */
  afterPowerLoss(random: Prng): FaultDisk {
    const after = new FaultDisk();
    for (const dir of this.#dirs) after.#dirs.add(dir);
    const states = [this.#durableNames, ...this.#unsynced];
    for (const [path, node] of random.pick(states)) after.#install(path, contentAfterLoss(node, random));
    return after;
  }

  /** Returns the disk after the process is killed. Nothing is lost, but unsynced data remains unsynced. */
  afterKill(): FaultDisk {
    const after = new FaultDisk();
    for (const dir of this.#dirs) after.#dirs.add(dir);
    const copies = new Map<Node, Node>();
    const copyOf = (node: Node): Node => {
      const known = copies.get(node);
      if (known !== undefined) return known;
      const copy = {
        ...node,
        bytes: node.bytes.slice(),
        durable: node.durable.slice(),
        dirty: new Set(node.dirty),
      };
      copies.set(node, copy);
      return copy;
    };
    const copyNames = (names: Names): Names =>
      new Map([...names].map(([path, node]) => [path, copyOf(node)]));
    after.#names = copyNames(this.#names);
    after.#durableNames = copyNames(this.#durableNames);
    after.#unsynced = this.#unsynced.map(copyNames);
    return after;
  }

  /** Reports every later change, whether or not it is synced. Returns the files as they are now, by path. */
  observe(onChange: (change: DiskChange) => void): ReadonlyMap<string, object> {
    this.#onChange = onChange;
    return new Map(this.#names);
  }

  /** All paths, sorted. */
  paths(): string[] {
    return [...this.#names.keys()].sort();
  }

  /** Returns 0 for a file that does not exist. */
  sizeOf(path: string): number {
    return this.#names.get(path)?.size ?? 0;
  }

  /** Returns a copy of a file's content. */
  contentOf(path: string): Uint8Array {
    const node = this.#names.get(path);
    if (node === undefined) throw diskError("ENOENT", path);
    return node.bytes.slice(0, node.size);
  }

  /** Creates a file whose content is already durable. */
  put(path: string, content: Uint8Array): void {
    this.#dirs.add(path.slice(0, path.lastIndexOf("/")));
    this.#install(path, content);
  }

  #install(path: string, content: Uint8Array): void {
    const bytes = content.slice();
    const node = { bytes, size: bytes.length, durable: bytes.slice(), dirty: new Set<number>() };
    this.#names.set(path, node);
    this.#durableNames.set(path, node);
    for (const names of this.#unsynced) names.set(path, node);
  }

  #change(change: (names: Names) => void): void {
    change(this.#names);
    this.#unsynced.push(new Map(this.#names));
    this.#onChange?.({ kind: "names", files: new Map(this.#names) });
  }

  async #runHook(
    kind: DiskOperationKind,
    path: string,
    position = 0,
    length = 0,
  ): Promise<DiskFault | undefined> {
    const fault = await this.hook?.({ kind, path, position, length });
    if (fault !== undefined && fault.writtenBytes === undefined && !fault.returnsZeros)
      throw diskError(fault.code, path);
    return fault;
  }
}

type RunHook = (kind: DiskOperationKind, position: number, length: number) => Promise<DiskFault | undefined>;

class FaultFile implements DiskFile {
  readonly #path: string;
  readonly #node: Node;
  readonly #readOnly: boolean;
  readonly #runHook: RunHook;
  readonly #onChange: (change: DiskChange) => void;
  #closed = false;

  constructor(
    path: string,
    node: Node,
    readOnly: boolean,
    runHook: RunHook,
    onChange: (change: DiskChange) => void,
  ) {
    this.#path = path;
    this.#node = node;
    this.#readOnly = readOnly;
    this.#runHook = runHook;
    this.#onChange = onChange;
  }

  async size(): Promise<number> {
    await this.#start("size");
    return this.#node.size;
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    const fault = await this.#start("read", position, into.length);
    const part = this.#node.bytes.subarray(position, Math.min(position + into.length, this.#node.size));
    into.set(part);
    if (fault?.returnsZeros) into.fill(0);
    return part.length;
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    await this.#write("write", bytes, position);
  }

  async writeDurably(bytes: Uint8Array, position: number): Promise<void> {
    await this.#write("writeDurably", bytes, position);
    await this.#start("persist", position, bytes.length);
    this.#persist(position, position + bytes.length);
  }

  async sync(): Promise<void> {
    await this.#start("sync");
    this.#persist(0, this.#node.size);
    if (this.#node.durable.length > this.#node.size) {
      this.#node.durable = this.#node.durable.slice(0, this.#node.size);
    }
  }

  async truncate(sizeBytes: number): Promise<void> {
    await this.#start("truncate");
    this.#grow(sizeBytes);
    this.#node.bytes.fill(0, sizeBytes);
    this.#node.size = sizeBytes;
    for (let at = sizeBytes; at < this.#node.durable.length; at += sectorBytes) this.#markDirty(at);
    this.#onChange({ kind: "truncate", file: this.#node, sizeBytes });
  }

  async close(): Promise<void> {
    await this.#start("close");
    this.#closed = true;
  }

  async #write(kind: "write" | "writeDurably", bytes: Uint8Array, position: number): Promise<void> {
    if (this.#readOnly) throw diskError("EBADF", this.#path);
    const taken = bytes.slice();
    const fault = await this.#start(kind, position, bytes.length);
    // The caller must not modify the buffer during the write.
    for (let i = 0; i < taken.length; i++) {
      if (taken[i] !== bytes[i]) throw new Error(`${this.#path}: buffer was modified during the write`);
    }
    const count = fault === undefined ? taken.length : Math.min(fault.writtenBytes ?? 0, taken.length);
    this.#grow(position + count);
    this.#node.bytes.set(taken.subarray(0, count), position);
    this.#node.size = Math.max(this.#node.size, position + count);
    for (let at = position; at < position + count; at += sectorBytes - (at % sectorBytes))
      this.#markDirty(at);
    this.#onChange({ kind: "write", file: this.#node, position, bytes: taken.subarray(0, count) });
    if (fault !== undefined) throw diskError(fault.code, this.#path);
  }

  async #start(kind: DiskOperationKind, position = 0, length = 0): Promise<DiskFault | undefined> {
    if (this.#closed) throw diskError("EBADF", this.#path);
    return await this.#runHook(kind, position, length);
  }

  #markDirty(at: number): void {
    this.#node.dirty.add(Math.floor(at / sectorBytes));
  }

  #grow(size: number): void {
    if (size <= this.#node.bytes.length) return;
    const larger = new Uint8Array(Math.max(size, this.#node.bytes.length * 2));
    larger.set(this.#node.bytes);
    this.#node.bytes = larger;
  }

  /** Makes the range [start, end) durable. */
  #persist(start: number, end: number): void {
    const node = this.#node;
    if (node.durable.length < end) {
      const longer = new Uint8Array(end);
      longer.set(node.durable);
      node.durable = longer;
    }
    for (let sector = Math.floor(start / sectorBytes); sector * sectorBytes < end; sector++) {
      const from = sector * sectorBytes;
      const to = Math.min(from + sectorBytes, node.size, node.durable.length);
      node.durable.set(node.bytes.subarray(from, to), from);
      node.dirty.delete(sector);
    }
  }
}

/**
 * Returns a file's content after a power failure. Each sector is either old or new, and the size is the old
 * one, the new one or in between.
 */
function contentAfterLoss(node: Node, random: Prng): Uint8Array {
  const { durable } = node;
  const sizes = [durable.length, node.size];
  if (node.size > durable.length) sizes.push(durable.length + random.below(node.size - durable.length));
  const after = new Uint8Array(random.pick(sizes));
  after.set(durable.subarray(0, after.length));
  for (const sector of node.dirty) {
    const from = sector * sectorBytes;
    if (from >= after.length || random.chance(0.5)) continue;
    const to = Math.min(from + sectorBytes, after.length);
    after.set(node.bytes.subarray(from, to), from);
  }
  return after;
}

function diskError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}
