/** The last segment of a member's WAL. */
import assert from "node:assert/strict";
import { crc32cOfView } from "../../../src/lib/crc32c.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import { UnknownFormatError } from "../../../src/lib/unknown-format-error.ts";
import { frameHeaderBytes, segmentHeaderBytes, writeFrameHeader } from "../../../src/storage/wal/format.ts";
import { applyMask } from "../../../src/storage/wal/mask.ts";
import {
  entries,
  hardState,
  logDir,
  SmallLog,
  snapshotAt,
} from "../../../src/storage/wal/testing/small-log.ts";
import { WalCorruptError } from "../../../src/storage/wal/wal.ts";
import type { Target } from "../target.ts";

const anyMetadata = { metadata: new Uint8Array(0) };

export async function open(): Promise<Target> {
  const log = new SmallLog();
  await log.open(0, { segmentBytes: 4096 });
  await log.save({ entries: entries(1, 3), hardState: hardState(1, 2n, 1) });
  await log.save({ entries: entries(4, 4, 1, 600) });
  // A later term overwrites entries, and then a leader's snapshot replaces the entire log.
  await log.save({ entries: entries(3, 5, 2), hardState: hardState(2, 0n, 3) });
  const path = `${logDir}/${log.files()[0]}`;
  const early = log.disk.contentOf(path);
  await log.save({
    snapshot: snapshotAt(9, 3),
    entries: entries(10, 11, 3),
    hardState: hardState(3, 1n, 10),
  });
  await log.close();
  return {
    seeds: [early, log.disk.contentOf(path)],
    inputBytesMax: 8192,
    repair,
    run: (input) => check(path, input),
  };
}

async function check(path: string, input: Uint8Array): Promise<void> {
  const log = new SmallLog();
  log.disk = new FaultDisk();
  log.disk.put(path, input);
  let found: Awaited<ReturnType<SmallLog["open"]>>;
  try {
    found = await log.open(0, anyMetadata);
  } catch (error) {
    if (error instanceof WalCorruptError || error instanceof UnknownFormatError) return;
    throw error;
  }
  for (const [at, entry] of found.entries.entries()) {
    assert.equal(entry.index, found.entries[0]!.index + at, "gap in the log");
  }
  assert.equal(found.entries.at(-1)?.index ?? found.lastIndex, found.lastIndex);
  assert.deepEqual(await log.reopen(0, anyMetadata), found, "the WAL has different contents when reopened");
  await log.close();
}

/**
 * Recomputes the checksums of the segment header, frame headers and payloads, and the chain that links them.
 */
function repair(input: Uint8Array): Uint8Array {
  const bytes = input.slice();
  const view = new DataView(bytes.buffer);
  if (bytes.length < segmentHeaderBytes) return bytes;
  let chain = crc32cOfView(view, 0, segmentHeaderBytes - 4);
  view.setUint32(segmentHeaderBytes - 4, chain, true);
  const salt = view.getUint32(12, true);
  for (let at = segmentHeaderBytes; at + frameHeaderBytes <= bytes.length;) {
    const payloadBytes = view.getUint32(at + 12, true);
    const end = at + frameHeaderBytes + payloadBytes;
    if (payloadBytes === 0 || payloadBytes % 32 !== 0 || end > bytes.length) break;
    const frame = new DataView(bytes.buffer, at, end - at);
    const mask = frame.getUint32(16, true);
    applyMask(frame, frame.byteLength, mask);
    const payloadChecksum = crc32cOfView(frame, frameHeaderBytes, frame.byteLength);
    applyMask(frame, frame.byteLength, mask);
    const header = { durable: true, payloadBytes, mask, chain, payloadChecksum };
    chain = writeFrameHeader(frame, salt, at, header);
    at = end;
  }
  return bytes;
}
