/**
 * Classifies the data after the last valid frame of the latest segment as a clean end, a torn write or
 * corruption. DESIGN.md has the full argument. In short:
 *
 * - Only one write, of one frame, is in flight at a time, so only the last frame can be incomplete.
 * - A later frame that is flagged as durable proves that no earlier frame was torn.
 * - Unwritten space is zeros or past the end of the file. Disks write sectors atomically, and no sector of a
 *   frame is all zeros (mask.ts), so an incomplete frame is truncated or has a zero sector. A write
 *   interrupted above the disk (in a user-space file system, for example) can stop at any byte, in which
 *   case the frame ends in zeros.
 */
import type { Clock } from "../../lib/clock.ts";
import type { FileWindow } from "./file-window.ts";
import {
  type FrameHeaderResult,
  frameHeaderBytes,
  isZero,
  paddingBytesMin,
  readFrameHeader,
  sectorBytes,
  unitBytes,
} from "./format.ts";
import { hasZeroSector } from "./mask.ts";
import { WalCorruptError } from "./wal.ts";

const scanBytes = 1024 * 1024;

/** The offset of an unreadable frame and the reason why it is unreadable. */
export interface BadFrame {
  readonly position: number;
  readonly salt: number;
  readonly reason: string;
  readonly header: FrameHeaderResult | "truncated";
}

/** An incomplete write. Nothing at or after `position` was acknowledged. */
export interface TornTail {
  readonly position: number;
  readonly reason: string;
  /** End offset of the nonzero data. */
  readonly end: number;
}

/**
 * Returns the torn tail, or undefined if the log ends cleanly at `bad.position`.
 * @throws WalCorruptError if a torn write cannot explain the data.
 */
export async function classifyTail(
  window: FileWindow,
  bad: BadFrame,
  clock: Clock,
): Promise<TornTail | undefined> {
  const { position, reason, header } = bad;
  const { end, laterFrame } = await scanRest(window, bad, clock);
  if (end === position) return undefined;
  if (laterFrame !== undefined) {
    throw corruptionError(window, bad, `${reason} (followed by a valid frame at offset ${laterFrame})`);
  }
  const torn = { position, reason, end };
  if (header === "truncated") return torn;
  if (header === "invalid") {
    // A complete frame has at least padding after its header, so a header followed only by zeros is a torn
    // write.
    if (end === position + frameHeaderBytes) return torn;
    throw corruptionError(window, bad, reason);
  }
  if (header === "zeros") {
    const sectorEnd = position + sectorBytes - (position % sectorBytes);
    const sector = await window.bytes(position, sectorEnd - position);
    if (isZero(viewOf(sector), 0, sector.length)) return torn;
    throw corruptionError(window, bad, reason);
  }
  const frameEnd = position + frameHeaderBytes + header.payloadBytes;
  if (frameEnd > window.sizeBytes) return torn;
  if (end > frameEnd) throw corruptionError(window, bad, `${reason} (followed by nonzero data)`);
  const frame = await window.bytes(position, frameEnd - position);
  if (isZero(viewOf(frame), frame.length - paddingBytesMin, frame.length)) return torn;
  if (hasZeroSector(viewOf(frame), 0, frame.length, position)) return torn;
  throw corruptionError(window, bad, reason);
}

function corruptionError(window: FileWindow, bad: BadFrame, reason: string): WalCorruptError {
  return new WalCorruptError(window.path, bad.position, reason);
}

/**
 * Scans from the bad frame to the end of the file. Returns the end of the nonzero data and the offset of the
 * first later frame that is flagged as durable.
 */
async function scanRest(
  window: FileWindow,
  { position, salt }: BadFrame,
  clock: Clock,
): Promise<{ end: number; laterFrame: number | undefined }> {
  let end = position;
  let laterFrame: number | undefined;
  for (let from = position; from < window.sizeBytes; from += scanBytes) {
    const bytes = await window.bytes(from, scanBytes);
    const view = viewOf(bytes);
    for (let at = 0; at < bytes.length; at += unitBytes) {
      const unitEnd = Math.min(at + unitBytes, bytes.length);
      if (isZero(view, at, unitEnd)) continue;
      end = from + unitEnd;
      if (from + at === position || unitEnd - at < frameHeaderBytes || laterFrame !== undefined) continue;
      const found = readFrameHeader(view, at, salt, from + at);
      if (typeof found === "object" && found.durable) laterFrame = from + at;
    }
    await new Promise<void>((resolve) => clock.nextIteration(resolve));
  }
  return { end, laterFrame };
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
