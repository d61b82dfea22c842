import { readSync } from "node:fs";
import { dirname } from "node:path";
import { DiskPacer } from "../../../lib/disk-pacer.ts";
import { DirClaim } from "../../../runtime/disk/dir-claim.ts";
import { WalActivity } from "../../../runtime/disk/wal-activity.ts";
import { loadWriteBack } from "../../../runtime/disk/write-back.ts";
import { collectNow } from "../../../runtime/memory/release-memory.ts";
import type { SqliteDriver } from "../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import { connectToParent } from "../../../runtime/start-worker.ts";
import type { CheckResult } from "../backend.ts";
import { checkFiles } from "./check/check.ts";
import { checkBeforeOpen, checkUnopened, planOpen } from "./check/check-at-open.ts";
import { CheckControl } from "./check/check-control.ts";
import { confirmStoreRead, recoverWal } from "./check/confirm.ts";
import { DatabaseFiles } from "./check/pages/database-pages.ts";
import { isCorrupt, toBackendError, toFailure } from "./format/failures.ts";
import { asCommit, handleRequest, statusOf } from "./handle-request.ts";
import type {
  CheckDue,
  CheckpointNotice,
  CheckRequest,
  ClosedCheckRequest,
  FailureNotice,
  ReleaseMemory,
  Reply,
  Request,
  SharedWrite,
  WarmRequest,
  WorkerStart,
} from "./protocol.ts";
import { SqliteWriter } from "./write/writer.ts";

/**
 * Idle time before SQLite's WAL is checkpointed and caches are released. Long enough that a write every few
 * seconds does not cause an fsync each time.
 */
const idleAfterMs = 10_000;

/** An estimate of the garbage since the last collection. */
let uncollectedBytes = 0;
/** Bytes written between fsyncs of the WAL. */
const syncBytes = 1024 * 1024;
let unsyncedBytes = 0;

/** The first message. */
let start: WorkerStart;

/** Requests received before the database was open. */
const pending: Request[] = [];
/** The memtable buffers that are shared with the main thread, by slot. */
const sharedBuffers: SharedArrayBuffer[] = [];
let writer: SqliteWriter | undefined;
/** Set together with `writer`. */
let claim: DirClaim;
let driver: SqliteDriver;
/** The files that checks and `warm` read. Closing them before `writer` would release the process's lock. */
let readFiles: DatabaseFiles | undefined;
/** As last sent to the main thread. */
let isCheckpointBlocked = false;
let isFailureReported = false;
let idleTimer: ReturnType<typeof setTimeout> | undefined;

const send = connectToParent<
  WorkerStart | Request | SharedWrite | ReleaseMemory | CheckRequest | ClosedCheckRequest | WarmRequest,
  Reply | CheckDue | CheckResult | CheckpointNotice | FailureNotice
>((message) => {
  if (!("kind" in message)) return void open(message);
  if (message.kind === "release memory") return releaseMemory(message);
  if (message.kind === "check") return checkOpen(message);
  if (message.kind === "check closed") return void checkClosed(message);
  if (message.kind === "warm") return warm(message);
  if (message.kind !== "shared write") return handle(message);
  if (message.buffer) sharedBuffers[message.slot] = message.buffer;
  handle({ kind: "write", buffer: sharedBuffers[message.slot]! });
});

async function open(message: WorkerStart): Promise<void> {
  start = message;
  let check: CheckResult | undefined;
  try {
    driver = await sqliteDriver(start.driver);
    const plan = await planOpen(start);
    if (plan.checkReason !== undefined) {
      if (start.checkMemory === undefined) return send({ checkReason: plan.checkReason });
      check = await checkBeforeOpen(start, plan, new CheckControl(start.checkMemory));
    }

    const isChecked = check !== undefined && check.kind !== "not run";
    const boot = plan.isNew || isChecked ? start.boot : undefined;
    const pacer = new DiskPacer(new WalActivity(start.walActivity));
    const writeBack = start.options.sync ? await loadWriteBack(start.suspensions, pacer) : undefined;
    const openWriter = async () => {
      const recovered = await recoverWal(driver, start.file);
      try {
        return new SqliteWriter(driver, start.file, { ...start.options, writeBack, boot, onGarbage });
      } finally {
        recovered?.close();
      }
    };
    // A bulk load has no data to confirm, and a second attempt would fail on the file of the first.
    writer = await (start.options.isBulkLoad ? openWriter() : confirmStoreRead(start.file, openWriter));
  } catch (error) {
    send({ ok: false, failure: toFailure(toBackendError(error, start.file)) });
    return;
  }
  claim = new DirClaim([dirname(start.file)]);
  claim.pin(start.file);
  send(checkReply(writer, check));
  if (!start.options.isBulkLoad) runMaintenance(() => writer?.resealIfOutdated());
  for (const request of pending.splice(0)) handle(request);
}

function checkReply(open: SqliteWriter, check: CheckResult | undefined): Reply {
  return { ok: true, status: statusOf(open), removed: 0, scanned: 0, done: true, check };
}

/** Later requests wait, so nothing writes meanwhile. */
function checkOpen({ memory }: CheckRequest): void {
  try {
    readFiles ??= new DatabaseFiles(start.file);
    const { result } = checkFiles(driver, readFiles, new CheckControl(memory));
    send(checkReply(writer!, result));
  } catch (error) {
    send({ ok: false, failure: toFailure(toBackendError(error, start.file)) });
  }
  collectNow();
}

async function checkClosed({ file, driver, memory }: ClosedCheckRequest): Promise<void> {
  try {
    send((await checkUnopened(file, driver, new CheckControl(memory))).result);
  } catch (error) {
    send({ kind: "not run", problem: toBackendError(error, file).message });
  }
}

function warm({ position, bytes }: WarmRequest): void {
  try {
    readFiles ??= new DatabaseFiles(start.file);
    const warmedBytes = readSync(readFiles.database, Buffer.allocUnsafe(bytes), 0, bytes, position);
    send({ ok: true, status: statusOf(writer!), removed: 0, scanned: 0, done: true, warmedBytes });
  } catch (error) {
    send({ ok: false, failure: toFailure(toBackendError(error, start.file)) });
  }
}

function handle(request: Request): void {
  if (!writer) {
    pending.push(request);
    return;
  }
  clearTimeout(idleTimer);
  const bytesBefore = writer.bytesWritten;
  try {
    send(request.kind === "close" ? close(writer) : handleClaimed(writer, request));
  } catch (error) {
    reportFailure();
    send({ ok: false, failure: toFailure(toBackendError(error, start.file)) });
  }
  // The main thread terminates the worker after this reply.
  if (request.kind === "close") return;
  // Maintenance runs after the reply, so that it does not delay the caller.
  runMaintenance(() => writer?.writeBack());
  runMaintenance(() => writer?.checkpointIfDue());
  const writtenBytes = writer.bytesWritten - bytesBefore;
  syncAfter(writtenBytes);
  onGarbage(writtenBytes);
  idleTimer = setTimeout(() => runMaintenance(() => writer?.onIdle()), idleAfterMs);
}

function handleClaimed(open: SqliteWriter, request: Request): Reply {
  claim.checkBlocking();
  return handleRequest(open, request);
}

function close(open: SqliteWriter): Reply {
  // A writer that fails this check closes without a checkpoint.
  runMaintenance(() => {});
  try {
    return handleRequest(open, { kind: "close" });
  } finally {
    readFiles?.close();
    claim.release();
  }
}

/** Syncs in small increments. Where write-back is unavailable, one large fsync would delay the Raft WAL. */
function syncAfter(writtenBytes: number): void {
  unsyncedBytes += writtenBytes;
  if (unsyncedBytes < syncBytes) return;
  unsyncedBytes = 0;
  runMaintenance(() => asCommit(() => writer?.syncSome()));
}

/**
 * Collects the garbage left by written rows. Pauses are harmless in this thread, but its memory counts toward
 * the process. The interval follows the size of the page cache, which is derived from the memory limit.
 */
function onGarbage(bytes: number): void {
  uncollectedBytes += bytes;
  if (uncollectedBytes < 2 * writer!.cacheBytes) return;
  uncollectedBytes = 0;
  collectNow();
}

function releaseMemory({ sizes }: ReleaseMemory): void {
  sharedBuffers.length = 0;
  if (writer) {
    runMaintenance(() => writer?.resize(sizes));
    runMaintenance(() => writer?.dropCache());
  }
  collectNow();
}

function reportFailure(): void {
  const error = writer?.fatalError;
  if (error === undefined || isFailureReported) return;

  isFailureReported = true;
  send({ fatal: toFailure(causeOf(error)) });
}

/** A directory that is moved during a task makes its calls fail with errors that do not say so. */
function causeOf(error: Error): Error {
  try {
    claim.checkBlocking();
    return error;
  } catch (replaced) {
    return toBackendError(replaced, start.file);
  }
}

/** Runs a maintenance task. A failure stops the writer, except that a failed read is left to recur. */
function runMaintenance(action: () => void): void {
  try {
    claim.checkBlocking();
    action();
  } catch (error) {
    if (!isCorrupt(error)) writer?.fail(error);
  }
  reportFailure();

  if (writer === undefined || writer.isCheckpointBlocked === isCheckpointBlocked) return;
  isCheckpointBlocked = writer.isCheckpointBlocked;
  send({ isCheckpointBlocked });
}
