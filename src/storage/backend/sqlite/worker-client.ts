/**
 * The main thread's client for the writer thread. Replies arrive in request order. Memtables are passed
 * in shared memory. The engine counts a transferred buffer as a new allocation in the receiving thread, so
 * passing one back and forth would cause a garbage collection for almost every memtable.
 */
import { startWorker, type WorkerThread } from "../../../runtime/start-worker.ts";
import type { CheckResult, SealedMemtable } from "../backend.ts";
import { BackendClosedError } from "../errors.ts";
import { CheckControl, type WatchCheck } from "./check/check-control.ts";
import { fromFailure } from "./format/failures.ts";
import { encodeMemtable } from "./format/memtable-buffer.ts";
import type {
  CheckDue,
  CheckpointNotice,
  CheckRequest,
  FailureNotice,
  ReleaseMemory,
  Reply,
  Request,
  SharedWrite,
  WarmRequest,
  WorkerStart,
  WriterStatus,
} from "./protocol.ts";
import type { WriterSizes } from "./write/options.ts";

export const workerPath = "storage/backend/sqlite/worker.ts";
/** Size limits of a shared buffer. A larger memtable gets its own buffer, which is transferred. */
const sharedBytesMin = 64 * 1024;
const sharedBytesMax = 16 * 1024 * 1024;

/** A memtable buffer that both threads keep. It is busy from encoding until the reply. */
interface Slot {
  buffer?: SharedArrayBuffer | undefined;
  isBusy: boolean;
}

export type SuccessReply = Extract<Reply, { ok: true }>;

/** The writer as seen by the backend, independent of the thread it runs on. */
export interface WriterClient {
  /** The status from the last reply. */
  readonly status: WriterStatus;
  /** @see Backend.failed */
  readonly failed?: Promise<Error>;
  /** @see Backend.checkAtOpen */
  readonly checkAtOpen?: CheckResult | undefined;
  /** Checks the store once, without confirming the result. Rejects if `control` aborts the check. */
  check?(control: CheckControl): Promise<CheckResult>;
  /** Loads up to `bytes` from an offset of the database into the page cache. Resolves with their number. */
  warm?(position: number, bytes: number): Promise<number>;
  write(memtable: SealedMemtable): Promise<SuccessReply>;
  request(request: Request): Promise<SuccessReply>;
  releaseMemory?(sizes: WriterSizes): void;
  close(): Promise<void>;
}

interface Waiter {
  resolve(reply: SuccessReply): void;
  reject(error: Error): void;
}

export interface StartHooks {
  readonly onNotice?: ((notice: CheckpointNotice) => void) | undefined;
  /** @see SqliteBackendOptions.watchCheck */
  readonly watchCheck?: WatchCheck | undefined;
}

/** Sends a message to a worker that has no store open, and resolves with its reply. */
export async function exchange<T>(worker: WorkerThread, message: unknown): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const onExit = (code: number) =>
    reject(new BackendClosedError(`writer thread exited unexpectedly with code ${code}`));
  worker.once("message", resolve);
  worker.once("error", reject);
  worker.once("exit", onExit);
  worker.postMessage(message);
  try {
    return await promise;
  } finally {
    worker.off("error", reject);
    worker.off("exit", onExit);
  }
}

export class WorkerClient implements WriterClient {
  readonly #worker: WorkerThread;
  readonly #waiters: Waiter[] = [];
  /** One can be filled while the other is being written. */
  readonly #slots: readonly Slot[] = [{ isBusy: false }, { isBusy: false }];
  /** The status from the last reply. */
  status: WriterStatus;
  readonly checkAtOpen: CheckResult | undefined;
  #exitError: Error | undefined;
  readonly #failed = Promise.withResolvers<Error>();
  #isClosing = false;

  private constructor(worker: WorkerThread, { status, check }: SuccessReply) {
    this.checkAtOpen = check;
    this.#worker = worker;
    this.status = status;
  }

  /** Starts the worker and waits until it has opened the database, after a check if one is due. */
  static async start(start: WorkerStart, { onNotice, watchCheck }: StartHooks = {}): Promise<WorkerClient> {
    const worker = startWorker(workerPath);
    let client: WorkerClient | undefined;
    try {
      const first = await exchange<Reply | CheckDue>(worker, start);
      if ("ok" in first) return WorkerClient.#connect(worker, first, onNotice);

      const control = new CheckControl();
      const run = async (signal?: AbortSignal) => {
        const open = () => exchange<Reply>(worker, { ...start, checkMemory: control.memory });
        const reply = await control.abortOn(signal, open);
        if (!reply.ok) signal?.throwIfAborted();

        client = WorkerClient.#connect(worker, reply, onNotice);
        return client.checkAtOpen;
      };
      const check = { file: start.file, reason: first.checkReason, control, run };
      await (watchCheck === undefined ? run() : watchCheck(check));
      return client!;
    } catch (error) {
      await (client === undefined ? worker.terminate() : client.close());
      throw error;
    }
  }

  /** @throws the error of `first`, the reply to `WorkerStart`. */
  static #connect(worker: WorkerThread, first: Reply, onNotice: StartHooks["onNotice"]): WorkerClient {
    if (!first.ok) throw fromFailure(first.failure);

    const client = new WorkerClient(worker, first);
    worker.on("message", (message: Reply | CheckpointNotice | FailureNotice) => {
      if ("ok" in message) client.#onReply(message);
      else if ("fatal" in message) client.#fail(fromFailure(message.fatal));
      else onNotice?.(message);
    });
    worker.on("error", (error: Error) => client.#end(error));
    worker.on("exit", () => client.#end(new BackendClosedError()));
    return client;
  }

  get failed(): Promise<Error> {
    return this.#failed.promise;
  }

  /** Lets the process end although the thread runs. */
  unref(): void {
    this.#worker.unref();
  }

  async write(memtable: SealedMemtable): Promise<SuccessReply> {
    const slot = this.#slots.find(({ isBusy }) => !isBusy);
    const known = slot?.buffer;
    const buffer = encodeMemtable(memtable, (bytes) => {
      if (slot === undefined || bytes > sharedBytesMax) return new ArrayBuffer(bytes);
      if (known !== undefined && known.byteLength >= bytes) return known;
      return new SharedArrayBuffer(2 ** Math.ceil(Math.log2(Math.max(bytes, sharedBytesMin))));
    });
    if (slot === undefined || buffer instanceof ArrayBuffer)
      return await this.#post({ kind: "write", buffer }, [buffer as ArrayBuffer]);
    slot.buffer = buffer;
    slot.isBusy = true;
    try {
      const replacement = buffer === known ? undefined : buffer;
      return await this.#post({ kind: "shared write", slot: this.#slots.indexOf(slot), buffer: replacement });
    } finally {
      slot.isBusy = false;
    }
  }

  request(request: Request): Promise<SuccessReply> {
    return this.#post(request);
  }

  async check({ memory }: CheckControl): Promise<CheckResult> {
    return (await this.#post({ kind: "check", memory })).check!;
  }

  async warm(position: number, bytes: number): Promise<number> {
    return (await this.#post({ kind: "warm", position, bytes })).warmedBytes!;
  }

  releaseMemory(sizes: WriterSizes): void {
    if (this.#exitError) return;
    // The worker handles earlier writes first, and each later one brings a new buffer.
    for (const slot of this.#slots) slot.buffer = undefined;
    this.#worker.postMessage({ kind: "release memory", sizes } satisfies ReleaseMemory);
  }

  #post(
    message: Request | SharedWrite | CheckRequest | WarmRequest,
    transfer: ArrayBuffer[] = [],
  ): Promise<SuccessReply> {
    if (this.#exitError) return Promise.reject(this.#exitError);
    const { promise, resolve, reject } = Promise.withResolvers<SuccessReply>();
    this.#waiters.push({ resolve, reject });
    this.#worker.postMessage(message, transfer);
    return promise;
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    try {
      await this.request({ kind: "close" });
    } finally {
      await this.#worker.terminate();
    }
  }

  #onReply(reply: Reply): void {
    const waiter = this.#waiters.shift()!;
    if (!reply.ok) {
      waiter.reject(fromFailure(reply.failure));
      return;
    }
    this.status = reply.status;
    waiter.resolve(reply);
  }

  #fail(error: Error): void {
    if (!this.#isClosing) this.#failed.resolve(error);
  }

  #end(error: Error): void {
    this.#exitError ??= error;
    this.#fail(error);
    for (const waiter of this.#waiters.splice(0)) waiter.reject(this.#exitError);
  }
}
