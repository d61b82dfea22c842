/** Dispatches worker requests to the writer. */
import { diskWaitMs } from "../../../runtime/disk/disk-wait.ts";
import { isCorrupt } from "./format/failures.ts";
import { CorruptRowError } from "./format/verify-row.ts";
import type { Reply, Request, WriterStatus } from "./protocol.ts";
import type { SqliteWriter } from "./write/writer.ts";

/** A thread has one writer. @see Backend.commitWaitMs */
let commitWaitMs = 0;

/** Runs work that writes memtables or makes them durable, and records how long it waits for the disk. */
export function asCommit(work: () => void): void {
  const beforeMs = diskWaitMs();
  work();
  commitWaitMs += diskWaitMs() - beforeMs;
}

export function statusOf(writer: SqliteWriter): WriterStatus {
  return {
    state: writer.state,
    durable: writer.durable,
    sizes: writer.sizes(),
    rebuiltRows: writer.rebuiltRows,
    writeBackMs: writer.writeBackMs,
    commitWaitMs,
  };
}

/**
 * A request that encounters corruption has no effect. It is repeated once in case a single read was bad, and
 * again whenever the corrupt row could be rebuilt.
 */
export function handleRequest(writer: SqliteWriter, request: Request): Extract<Reply, { ok: true }> {
  for (let isRepeated = false; ; isRepeated = true) {
    try {
      return dispatch(writer, request);
    } catch (error) {
      if (!isCorrupt(error) || request.kind === "close") throw error;
      writer.dropCache();

      // A failed defragmentation starts over, so its next slice would not reach the same row.
      if (!isRepeated && request.kind !== "defragment") continue;

      const isRebuilt = error instanceof CorruptRowError && writer.rebuild(error.row);
      if (!isRebuilt) throw error;
    }
  }
}

function dispatch(writer: SqliteWriter, request: Request): Extract<Reply, { ok: true }> {
  let removed = 0;
  let scanned = 0;
  let done = true;
  switch (request.kind) {
    case "write":
      asCommit(() => writer.write(request.buffer));
      break;
    case "compact":
      ({ removed, done } = writer.compact(request));
      break;
    case "keys":
      if (request.memory) writer.beginKeys(request.memory);
      ({ scanned, done } = writer.collectKeys(request.budgetMs));
      break;
    case "prefetch": {
      const prefetched = writer.prefetch(request.seq, request.content, request.budgetMs);
      return { ok: true, status: statusOf(writer), removed, scanned, done, prefetched };
    }
    case "defragment":
      done = writer.defragment(request.budgetMs, request.erases);
      break;
    case "rebuild":
      writer.rebuild(request.row);
      break;
    case "checkpoint":
      writer.checkpoint();
      break;
    case "renew":
      writer.checkpoint({ evenIfEmpty: true });
      break;
    case "sync":
      asCommit(() => writer.sync());
      break;
    case "seal":
      writer.sealAsClosed();
      done = writer.fatalError === undefined;
      break;
    case "close": {
      const last = statusOf(writer);
      writer.close();
      return { ok: true, status: last, removed, scanned, done };
    }
  }
  return { ok: true, status: statusOf(writer), removed, scanned, done };
}
