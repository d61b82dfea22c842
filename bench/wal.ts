/**
 * Benchmarks the WAL in isolation: `bun bench/wal.ts [dir]`, where `dir` is on the disk to measure (default:
 * the temporary directory). Saves batches of 300-byte entries, each after the previous batch is durable, and
 * measures opening a 32 MiB WAL.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Entry, EntryType } from "../src/codec/raftpb/entry.ts";
import type { MemberId, RaftIndex, Term } from "../src/lib/ids.ts";
import { FrameBuffer } from "../src/wal/frame-buffer.ts";
import { openWal } from "../src/wal/open.ts";
import type { Wal } from "../src/wal/wal.ts";

const data = Uint8Array.from({ length: 300 }, (_, i) => ((i * 7) & 255) | 1);
const metadata = Uint8Array.from([1]);
const measureMs = 2000;

function entryAt(index: number): Entry {
  return { type: EntryType.normal, term: 1 as Term, index: index as RaftIndex, data };
}

function entriesAfter(last: number, count: number): Entry[] {
  return Array.from({ length: count }, (_, i) => entryAt(last + 1 + i));
}

function measureEncoding(): void {
  const entries = entriesAfter(1_000_000, 1000);
  const frame = new FrameBuffer();
  const position = { position: 4096, salt: 1, chain: 2, durable: true, sectorPrefix: new Uint8Array() };
  let bestUs = Number.POSITIVE_INFINITY;
  for (let round = 0; round < 500; round++) {
    const startedMs = performance.now();
    for (const entry of entries) frame.addEntry(entry);
    frame.updateChecksum();
    frame.finish(position, () => 0);
    bestUs = Math.min(bestUs, performance.now() - startedMs);
    frame.clear();
  }
  console.log(`encode, checksum, frame: ${bestUs.toFixed(3)} us per entry`);
}

function save(wal: Wal, entries: Entry[], commit: number): Promise<void> {
  const hardState = { term: 1 as Term, vote: 1n as MemberId, commit: commit as RaftIndex };
  return new Promise((resolve, reject) => {
    wal.save({ entries, hardState, mustSync: true }, (error) => (error ? reject(error) : resolve()));
  });
}

async function measureSaving(dir: string, batch: number): Promise<void> {
  const syncs: number[] = [];
  const onSync = (seconds: number): void => void syncs.push(seconds * 1e6);
  const { wal } = await openWal({ dir, metadata, onSync }, 0 as RaftIndex);
  let last = 0;
  const startedMs = performance.now();
  while (performance.now() - startedMs < measureMs) {
    await save(wal, entriesAfter(last, batch), last);
    last += batch;
  }
  const seconds = (performance.now() - startedMs) / 1000;
  const megabytes = wal.sizeBytes / 1e6;
  await wal.close();
  rmSync(dir, { recursive: true });
  syncs.sort((a, b) => a - b);
  const quantile = (fraction: number) => syncs[Math.floor(syncs.length * fraction)]!.toFixed(0);
  console.log(
    `batches of ${batch}: ${Math.round(last / seconds)} entries/s, ${(megabytes / seconds).toFixed(1)} MB/s, ` +
      `${((seconds * 1e6) / last).toFixed(2)} us per entry; sync p50 ${quantile(0.5)} us, p99 ${quantile(0.99)} us`,
  );
}

async function measureOpening(dir: string): Promise<void> {
  const { wal } = await openWal({ dir, metadata }, 0 as RaftIndex);
  let last = 0;
  for (; wal.sizeBytes < 32 * 1024 * 1024; last += 200) await save(wal, entriesAfter(last, 200), last);
  await wal.close();
  for (const from of [0, 0, last]) {
    const startedMs = performance.now();
    const opened = await openWal({ dir, metadata }, from as RaftIndex);
    const ms = performance.now() - startedMs;
    await opened.wal.close();
    console.log(
      `open 32 MiB, ${opened.contents.entries.length} of ${last} entries loaded: ${ms.toFixed(1)} ms`,
    );
  }
  rmSync(dir, { recursive: true });
}

const root = mkdtempSync(join(process.argv[2] ?? tmpdir(), "wal-bench-"));
try {
  await measureOpening(join(root, "open"));
  measureEncoding();
  for (const batch of [1, 100, 1000]) await measureSaving(join(root, `batch-${batch}`), batch);
} finally {
  rmSync(root, { recursive: true, force: true });
}
