/**
 * A disk with a volatile write cache, which records its requests so that the power can be cut at any of them
 * afterwards.
 */
import { closeSync, openSync, readSync } from "node:fs";
import { Random } from "../../framework/random.ts";

export const diskBytes = 320 * 1024 * 1024;
const sectorBytes = 512;
/** A power cut keeps or drops each aligned block of a write as a whole. F2FS and Btrfs rely on that. */
const blockBytes = 4096;

/**
 * The contents of a disk, by sector number. Missing sectors hold zeros. Sectors are shared, and never
 * modified.
 */
export type Image = Map<number, Buffer>;

export type Request =
  | { readonly kind: "flush" }
  /** A "fua" write (force unit access) is durable when it completes. It makes no other write durable. */
  | { readonly kind: "write" | "fua"; readonly offset: number; readonly bytes: Buffer };

export interface Cut {
  /** The number of requests that the disk has completed. */
  readonly position: number;
  /** Selects the cached blocks that survive. Without it, none does. */
  readonly seed?: number;
}

export class Disk {
  /** The requests since `load`. A *position* is an index into it. */
  requests: Request[] = [];
  #image: Image = new Map();

  /** Replaces the contents, and takes ownership of `image`. The disk must not be mounted. */
  load(image: Image): void {
    this.#image = image;
    this.requests = [];
  }

  read(offset: number, length: number): Buffer {
    const bytes = Buffer.alloc(length);
    for (let at = 0; at < length; at += sectorBytes) {
      this.#image.get((offset + at) / sectorBytes)?.copy(bytes, at);
    }
    return bytes;
  }

  perform(request: Request): void {
    this.requests.push(request);
    if (request.kind !== "flush") store(this.#image, request.offset, request.bytes);
  }
}

/** Returns what a power cut leaves of a disk that started as `initial` and then received `requests`. */
export function imageAfter(initial: Image, requests: readonly Request[], { position, seed }: Cut): Image {
  const completed = requests.slice(0, position);
  const lastFlush = completed.findLastIndex(({ kind }) => kind === "flush");
  const random = seed === undefined ? undefined : new Random(seed);
  const survivalRate = random?.pick([0.2, 0.5, 0.9]) ?? 0;

  const image = new Map(initial);
  for (const [index, request] of completed.entries()) {
    if (request.kind === "flush") continue;

    const { offset, bytes } = request;
    const isDurable = index < lastFlush || request.kind === "fua";
    for (let at = 0; at < bytes.length;) {
      const end = at + blockBytes - ((offset + at) % blockBytes);
      const survives = isDurable || random?.chance(survivalRate);
      if (survives) store(image, offset + at, bytes.subarray(at, end));
      at = end;
    }
  }
  return image;
}

/** Reads a file of `diskBytes` bytes. */
export function readImage(path: string): Image {
  const image: Image = new Map();
  const zeros = Buffer.alloc(64 * 1024);
  const chunk = Buffer.alloc(zeros.length);
  const descriptor = openSync(path, "r");
  for (let offset = 0; offset < diskBytes; offset += chunk.length) {
    readSync(descriptor, chunk, 0, chunk.length, offset);
    if (!chunk.equals(zeros)) store(image, offset, Buffer.from(chunk));
  }
  closeSync(descriptor);
  return image;
}

function store(image: Image, offset: number, bytes: Buffer): void {
  for (let at = 0; at < bytes.length; at += sectorBytes) {
    image.set((offset + at) / sectorBytes, bytes.subarray(at, at + sectorBytes));
  }
}
