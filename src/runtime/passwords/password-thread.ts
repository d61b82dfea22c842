/** A thread that hashes and compares passwords. */
import { startWorker, type WorkerThread } from "../start-worker.ts";

/** A job for a password hashing thread, which runs one job at a time. */
export type PasswordWork =
  | { readonly kind: "hash"; readonly password: string; readonly cost: number }
  | { readonly kind: "match"; readonly password: string; readonly hash: string };

export interface PasswordRequest {
  readonly id: number;
  readonly work: PasswordWork;
}

export interface PasswordReply {
  /** That of the request. */
  readonly id: number;
  readonly result: string | boolean;
}

export interface PasswordThread {
  /**
   * Resolves to the hash, or to whether the password matches. Rejects if the thread has exited, after which
   * it cannot be reused.
   */
  run(work: PasswordWork): Promise<string | boolean>;
  /** Terminates the thread, even during a job. */
  end(): void;
}

export class WorkerPasswordThread implements PasswordThread {
  readonly #worker: WorkerThread;
  #requestId = 0;
  #waiter: PromiseWithResolvers<string | boolean> | undefined;
  #exitError: Error | undefined;

  constructor(worker: WorkerThread) {
    this.#worker = worker;
    // The worker keeps the process alive only while a job is running.
    worker.unref();
    worker.on("message", (reply: PasswordReply) => this.#onReply(reply));
    worker.on("error", (error: Error) => this.#fail(error));
    worker.on("exit", () => this.#fail(new Error("the password thread exited")));
  }

  run(work: PasswordWork): Promise<string | boolean> {
    if (this.#exitError) return Promise.reject(this.#exitError);
    if (this.#waiter) return Promise.reject(new Error("the password thread is busy"));
    this.#waiter = Promise.withResolvers();
    this.#worker.ref();
    this.#requestId++;
    this.#worker.postMessage({ id: this.#requestId, work } satisfies PasswordRequest);
    return this.#waiter.promise;
  }

  end(): void {
    this.#fail(new Error("the password thread was terminated"));
    void this.#worker.terminate();
  }

  #onReply({ id, result }: PasswordReply): void {
    this.#worker.unref();
    // The result of another comparison must never decide a login.
    if (id !== this.#requestId) {
      this.#fail(new Error("the password thread sent an unexpected reply"));
      return;
    }

    this.#waiter?.resolve(result);
    this.#waiter = undefined;
  }

  #fail(error: Error): void {
    this.#exitError ??= error;
    this.#waiter?.reject(this.#exitError);
    this.#waiter = undefined;
  }
}

export const startPasswordThread = (): PasswordThread =>
  new WorkerPasswordThread(startWorker("runtime/passwords/password-worker.ts"));
