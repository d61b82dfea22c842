/** Sector-aligned memory for direct I/O (O_DIRECT). */

/**
 * Whether large arrays are page-aligned, as they are with Bun's allocator. If that changes, the kernel
 * rejects direct writes from them and the caller falls back to buffered I/O.
 */
export const largeArraysAreAligned: boolean = process.versions["bun"] !== undefined;

/** Node's type definitions do not declare this. */
declare const WebAssembly: { readonly Memory: new (pages: object) => { readonly buffer: ArrayBuffer } };

/** The WebAssembly page size. */
export const pageBytes = 64 * 1024;

/**
 * Allocates `pages` × 64 KiB of aligned memory. Direct I/O needs sector-aligned buffers. JavaScript engines
 * do not guarantee that for arrays, but WebAssembly memory is page-aligned. Returns undefined if WebAssembly
 * is disabled (`--jitless`).
 *
 * Bun uses a plain array instead: it copies WebAssembly memory on the event loop before writing it, at 0.2 ms
 * per MB.
 */
export function alignedMemory(pages: number): Uint8Array | undefined {
  if (largeArraysAreAligned) return new Uint8Array(pages * pageBytes);
  try {
    return new Uint8Array(new WebAssembly.Memory({ initial: pages, maximum: pages }).buffer);
  } catch {
    return undefined;
  }
}
