/** A thread that hashes and compares passwords. */
import type { Worker } from "node:worker_threads";
import { startWorker } from "../start-worker.ts";

/** A job for a password hashing thread, which runs one job at a time. */
export type PasswordWork =
  | { readonly kind: "hash"; readonly password: string; readonly cost: number }
  | { readonly kind: "match"; readonly password: string; readonly hash: string };

export interface PasswordThread {
  /**
   * Resolves to the hash, or to whether the password matches. Rejects if the thread has exited, after which
   * it cannot be reused.
   */
  run(work: PasswordWork): Promise<string | boolean>;
  /** Terminates the thread, even during a job. */
  end(): void;
}

class WorkerPasswordThread implements PasswordThread {
  readonly #worker: Worker;
  #waiter: PromiseWithResolvers<string | boolean> | undefined;
  #exitError: Error | undefined;

  constructor() {
    const worker = startWorker("lib/runtime/passwords/password-worker.ts", undefined);
    this.#worker = worker;
    // The worker keeps the process alive only while a job is running.
    worker.unref();
    worker.on("message", (response: string | boolean) => {
      const waiter = this.#waiter;
      this.#waiter = undefined;
      worker.unref();
      waiter?.resolve(response);
    });
    worker.on("error", (error: Error) => this.#fail(error));
    worker.on("exit", () => this.#fail(new Error("the password thread exited")));
  }

  run(work: PasswordWork): Promise<string | boolean> {
    if (this.#exitError) return Promise.reject(this.#exitError);
    if (this.#waiter) return Promise.reject(new Error("the password thread is busy"));
    this.#waiter = Promise.withResolvers();
    this.#worker.ref();
    this.#worker.postMessage(work);
    return this.#waiter.promise;
  }

  end(): void {
    this.#fail(new Error("the password thread was terminated"));
    void this.#worker.terminate();
  }

  #fail(error: Error): void {
    this.#exitError ??= error;
    this.#waiter?.reject(this.#exitError);
    this.#waiter = undefined;
  }
}

export const startPasswordThread = (): PasswordThread => new WorkerPasswordThread();
