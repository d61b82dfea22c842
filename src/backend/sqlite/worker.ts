/** Entry point of the writer thread. */
import { parentPort, workerData } from "node:worker_threads";
import { collectNow } from "../../runtime/garbage.ts";
import { sqliteDriver } from "../../runtime/sqlite.ts";
import { verifyIfCopied } from "./check.ts";
import { toBackendError, toFailure } from "./failures.ts";
import { handleRequest, statusOf } from "./handle-request.ts";
import type { Reply, Request, WorkerStart } from "./protocol.ts";
import { SqliteWriter } from "./writer.ts";

/**
 * Idle time before SQLite's WAL is checkpointed and caches are released. Long enough that a write every few
 * seconds does not cause an fsync each time.
 */
const restAfterMs = 10_000;

/** Bytes written between garbage collections. */
const collectBytes = 8 * 1024 * 1024;
let uncollectedBytes = 0;
/** Bytes written between fsyncs of the WAL. */
const syncBytes = 1024 * 1024;
let unsyncedBytes = 0;

const port = parentPort!;
const start = workerData as WorkerStart;

/** Requests received before the database was open. */
const early: Request[] = [];
let writer: SqliteWriter | undefined;
let restTimer: ReturnType<typeof setTimeout> | undefined;

function send(reply: Reply): void {
  const buffer = reply.ok ? reply.buffer : undefined;
  if (buffer) port.postMessage(reply, [buffer]);
  else port.postMessage(reply);
}

function handle(request: Request): void {
  if (!writer) {
    early.push(request);
    return;
  }
  clearTimeout(restTimer);
  // Read the length before the reply transfers the buffer back.
  const writtenBytes = request.kind === "write" ? request.buffer.byteLength : 0;
  try {
    send(handleRequest(writer, request));
  } catch (error) {
    send({ ok: false, failure: toFailure(toBackendError(error, start.file)) });
  }
  // The main thread terminates the worker after this reply.
  if (request.kind === "close") return;
  // Maintenance runs after the reply, so that it does not delay the caller.
  atLeisure(() => writer?.needsCheckpoint && writer.checkpoint());
  syncAfter(writtenBytes);
  collectAfter(writtenBytes);
  restTimer = setTimeout(() => atLeisure(() => writer?.rest()), restAfterMs);
}

/** Syncs in small increments, because one large fsync would delay the Raft WAL's. */
function syncAfter(writtenBytes: number): void {
  unsyncedBytes += writtenBytes;
  if (unsyncedBytes < syncBytes) return;
  unsyncedBytes = 0;
  atLeisure(() => writer?.syncSome());
}

/**
 * Collects the garbage left by written rows. Pauses are harmless in this thread, but its memory counts toward
 * the process.
 */
function collectAfter(writtenBytes: number): void {
  uncollectedBytes += writtenBytes;
  if (uncollectedBytes < collectBytes) return;
  uncollectedBytes = 0;
  collectNow();
}

/** Runs a maintenance task. A failure is recorded in the writer and returned to the next request. */
function atLeisure(action: () => void): void {
  try {
    action();
  } catch (error) {
    writer?.giveUp(error);
  }
}

port.on("message", handle);

sqliteDriver(start.driver).then(
  async (driver) => {
    try {
      await verifyIfCopied(start.file, start.driver);
      writer = new SqliteWriter(driver, start.file, start.options);
    } catch (error) {
      send({ ok: false, failure: toFailure(toBackendError(error, start.file)) });
      return;
    }
    send({ ok: true, status: statusOf(writer), removed: 0, scanned: 0, done: true });
    for (const request of early.splice(0)) handle(request);
  },
  (error: unknown) => {
    send({ ok: false, failure: toFailure(toBackendError(error, start.file)) });
  },
);
