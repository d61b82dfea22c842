/**
 * Ensures that no sector of a frame is all zeros.
 *
 * Unwritten parts of a segment are zeros, and disks write sectors atomically. An invalid frame with a zero
 * sector is therefore a torn write, which was never acknowledged and can be truncated. An invalid frame
 * without one is corrupt and must be rejected. Clients can store zeros, however, so such payloads are XORed
 * with a mask under which no sector is all or nearly all zeros.
 */
import { frameHeaderBytes, sectorBytes } from "./format.ts";

/** This mask would turn the padding, which is all ones, into zeros. */
const forbiddenMask = 0xffffffff;

/**
 * Minimum number of nonzero words per sector. With fewer, a few bit flips could make a sector look unwritten.
 */
const wordsMin = 4;

/**
 * Chooses a mask for the frame in `view` (32-byte header, then payload), to be written at file offset
 * `position`. Returns 0 (no masking) for almost all payloads. `view.byteLength` must be a multiple of 32.
 * `seed` drives the search for a nonzero mask and must be unpredictable to clients.
 */
export function chooseMask(view: DataView, end: number, position: number, seed: number): number {
  let mask = 0;
  // Each sector rules out at most one mask, so the number of sectors bounds the iterations.
  while (mask === forbiddenMask || !allSectorsNonZero(view, end, position, mask)) {
    mask = (Math.imul(mask, 0x9e3779b1) + (seed | 1)) >>> 0;
  }
  return mask;
}

/** Whether every sector has at least `wordsMin` payload words that differ from `mask`. */
function allSectorsNonZero(view: DataView, end: number, position: number, mask: number): boolean {
  const signedMask = mask | 0;
  // The header makes its own sector nonzero, so start at the next sector boundary.
  let start = sectorBytes - (position % sectorBytes);
  while (start < end) {
    const sectorEnd = Math.min(start + sectorBytes, end);
    let different = 0;
    for (let at = start; at < sectorEnd && different < wordsMin; at += 4) {
      if (view.getInt32(at, true) !== signedMask) different++;
    }
    if (different < wordsMin) return false;
    start = sectorEnd;
  }
  return true;
}

/** XORs the bytes of `view` in [start, end) with `mask`. The operation is its own inverse. */
export function applyMask(view: DataView, end: number, mask: number, start: number = frameHeaderBytes): void {
  if (mask === 0) return;
  for (let at = start; at < end; at += 4) view.setInt32(at, view.getInt32(at, true) ^ mask, true);
}

/**
 * Whether the bytes of `view` in [start, end) are all zero within any one sector. `position` is the file
 * offset of `start`, which determines the sector boundaries.
 */
export function hasZeroSector(view: DataView, start: number, end: number, position: number): boolean {
  for (let from = start; from < end;) {
    const to = Math.min(end, from + sectorBytes - ((position + from - start) % sectorBytes));
    let zero = true;
    for (let at = from; at < to && zero; at++) zero = view.getUint8(at) === 0;
    if (zero) return true;
    from = to;
  }
  return false;
}
