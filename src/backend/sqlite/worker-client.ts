/**
 * The main thread's client for the writer thread. Replies arrive in request order. Generation buffers are
 * returned with the replies and reused, so that write bursts create no garbage.
 */
import type { Worker } from "node:worker_threads";
import { startWorker } from "../../runtime/start-worker.ts";
import type { Generation } from "../backend.ts";
import { BackendClosedError } from "../errors.ts";
import { fromFailure } from "./failures.ts";
import { encodeGeneration } from "./generation-buffer.ts";
import type { Reply, Request, WorkerStart, WriterStatus } from "./protocol.ts";

const workerPath = "backend/sqlite/worker.ts";
/** Buffers kept for reuse: one can be filled while the other is being written. */
const spareBuffersMax = 2;
/** A buffer larger than this is not kept. */
const spareBytesMax = 16 * 1024 * 1024;

export type SuccessReply = Extract<Reply, { ok: true }>;

/** The writer as seen by the backend, independent of the thread it runs on. */
export interface WriterClient {
  /** The status from the last reply. */
  readonly status: WriterStatus;
  write(generation: Generation): Promise<SuccessReply>;
  request(request: Request): Promise<SuccessReply>;
  close(): Promise<void>;
}

interface Waiter {
  resolve(reply: SuccessReply): void;
  reject(error: Error): void;
}

export class WorkerClient implements WriterClient {
  readonly #worker: Worker;
  readonly #waiters: Waiter[] = [];
  readonly #spares: ArrayBuffer[] = [];
  /** The status from the last reply. */
  status: WriterStatus;
  #exitError: Error | undefined;

  private constructor(worker: Worker, status: WriterStatus) {
    this.#worker = worker;
    this.status = status;
  }

  /** Starts the worker and waits until it has opened the database. */
  static async start(start: WorkerStart): Promise<WorkerClient> {
    const worker = startWorker(workerPath, start);
    const { promise, resolve, reject } = Promise.withResolvers<Reply>();
    const onExit = (code: number) =>
      reject(new BackendClosedError(`writer thread exited unexpectedly with code ${code}`));
    worker.once("message", resolve);
    worker.once("error", reject);
    worker.once("exit", onExit);
    const first = await promise;
    worker.off("error", reject);
    worker.off("exit", onExit);
    if (!first.ok) {
      await worker.terminate();
      throw fromFailure(first.failure);
    }
    const client = new WorkerClient(worker, first.status);
    worker.on("message", (reply: Reply) => client.#onReply(reply));
    worker.on("error", (error: Error) => client.#end(error));
    worker.on("exit", () => client.#end(new BackendClosedError()));
    return client;
  }

  write(generation: Generation): Promise<SuccessReply> {
    // Take either spare: always choosing the larger would waste it on small generations.
    const buffer = encodeGeneration(generation, this.#spares.pop());
    return this.request({ kind: "write", buffer });
  }

  request(request: Request): Promise<SuccessReply> {
    if (this.#exitError) return Promise.reject(this.#exitError);
    const { promise, resolve, reject } = Promise.withResolvers<SuccessReply>();
    this.#waiters.push({ resolve, reject });
    if (request.kind === "write") this.#worker.postMessage(request, [request.buffer]);
    else this.#worker.postMessage(request);
    return promise;
  }

  async close(): Promise<void> {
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
    const { buffer } = reply;
    if (buffer && buffer.byteLength <= spareBytesMax && this.#spares.length < spareBuffersMax) {
      this.#spares.push(buffer);
    }
    waiter.resolve(reply);
  }

  #end(error: Error): void {
    this.#exitError ??= error;
    for (const waiter of this.#waiters.splice(0)) waiter.reject(this.#exitError);
  }
}
