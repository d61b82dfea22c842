/**
 * Runs bcrypt on a few worker threads, because a hash takes tens of milliseconds. Jobs are queued fairly
 * (`PasswordScheduler`), so a client that floods Authenticate delays only itself.
 *
 * Identical concurrent jobs are coalesced: when a thousand clients of one user reconnect after an outage,
 * their password is verified once.
 */
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { PasswordThread, PasswordWork } from "../../runtime/passwords/password-thread.ts";
import { type PasswordPath, PasswordScheduler } from "./password-scheduler.ts";
import type { PasswordHasher, PasswordJobContext } from "./token-provider.ts";

/**
 * Maximum number of waiting callers. Each uses 3.5 KiB including its call, or 30 KiB with its own connection,
 * for a total of 60 to 500 MiB.
 */
const callersMax = 16_384;
/** Maximum number of waiting callers per source address, which leaves capacity for others. */
const callersPerSourceMax = callersMax / 2;
/** Maximum number of distinct queued passwords per user and source. At most one of them is correct. */
const passwordsPerUserMax = 1024;
/** Threads are stopped after this idle time, because each uses several megabytes. */
const idleMs = 60_000;
/** A hash that takes longer (a cost above about 17) is aborted, because other jobs need the thread. */
const workMsMax = 60_000;

/** bcrypt uses only this many bytes of a password. */
export const passwordBytesMax = 72;
const bcryptCosts = { min: 4, max: 31, default: 10 } as const;

export interface PasswordQueueOptions {
  readonly startThread: () => PasswordThread;
  readonly threadsMax: number;
  /** `--bcrypt-cost`. */
  readonly cost: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface WaitingCaller {
  readonly source: string;
  readonly result: PromiseWithResolvers<string | boolean>;
}

interface Job {
  readonly work: PasswordWork;
  readonly path: PasswordPath;
  readonly callers: Set<WaitingCaller>;
  /** The key for coalescing identical jobs; empty if the job cannot be shared. */
  readonly name: string;
}

export class PasswordQueue implements PasswordHasher {
  readonly #options: PasswordQueueOptions;
  readonly #cost: number;
  readonly #waiting = new PasswordScheduler<Job>();
  readonly #shared = new Map<string, Job>();
  readonly #idle: PasswordThread[] = [];
  readonly #busy = new Set<PasswordThread>();
  #callers = 0;
  readonly #callersBySource = new Map<string, number>();
  #idleTimer: Timer | undefined;
  #closed = false;

  constructor(options: PasswordQueueOptions) {
    this.#options = options;
    this.#cost = usableCost(options.cost, options.logger);
  }

  /** Number of jobs waiting for a thread. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** Number of callers waiting for a result. */
  get callers(): number {
    return this.#callers;
  }

  async hash(password: string, context: PasswordJobContext = {}): Promise<string> {
    if (Buffer.byteLength(password) > passwordBytesMax) throw passwordTooLong();
    const work = { kind: "hash", password, cost: this.#cost } as const;
    return (await this.#submit(work, context, "")) as string;
  }

  async matches(password: string, hash: string, context: PasswordJobContext = {}): Promise<boolean> {
    const work = { kind: "match", password: significantPrefix(password), hash } as const;
    return (await this.#submit(work, context, `${hash}\n${work.password}`)) === true;
  }

  close(): void {
    this.#closed = true;
    this.#idleTimer?.cancel();
    for (const thread of this.#idle.splice(0)) thread.end();
    for (const thread of this.#busy) thread.end();
    for (let job = this.#waiting.take(); job; job = this.#waiting.take()) {
      this.#complete(job, errors.stopped());
    }
  }

  #submit(
    work: PasswordWork,
    { source = "", signal }: PasswordJobContext,
    name: string,
  ): Promise<string | boolean> {
    if (this.#closed) return Promise.reject(errors.stopped());
    if (signal?.aborted) return Promise.reject(errors.contextCanceled());
    if (this.#callers >= callersMax || this.#countOf(source) >= callersPerSourceMax) {
      return Promise.reject(errors.tooManyRequests());
    }
    let job = this.#shared.get(name);
    if (!job) {
      const path = [source, work.kind === "match" ? work.hash : ""] as const;
      if (work.kind === "match" && this.#waiting.sizeUnder(path) >= passwordsPerUserMax) {
        return Promise.reject(errors.tooManyRequests());
      }
      job = { work, path, callers: new Set(), name };
      if (name !== "") this.#shared.set(name, job);
      this.#waiting.put(path, job);
    }
    const caller = { source, result: Promise.withResolvers<string | boolean>() };
    job.callers.add(caller);
    this.#count(source, 1);
    if (signal) this.#cancelOnAbort(signal, job, caller);
    this.#next();
    return caller.result.promise;
  }

  #countOf(source: string): number {
    return this.#callersBySource.get(source) ?? 0;
  }

  #count(source: string, change: 1 | -1): void {
    this.#callers += change;
    const count = this.#countOf(source) + change;
    if (count === 0) this.#callersBySource.delete(source);
    else this.#callersBySource.set(source, count);
  }

  #cancelOnAbort(signal: AbortSignal, job: Job, caller: WaitingCaller): void {
    const onAbort = () => {
      if (!job.callers.delete(caller)) return;
      this.#count(caller.source, -1);
      caller.result.reject(errors.contextCanceled());
      if (job.callers.size > 0 || !this.#waiting.remove(job.path, job)) return;
      this.#shared.delete(job.name);
    };
    signal.addEventListener("abort", onAbort, { once: true });
    const removeListener = () => signal.removeEventListener("abort", onAbort);
    caller.result.promise.then(removeListener, removeListener);
  }

  #next(): void {
    while (this.#waiting.size > 0 && this.#busy.size < this.#options.threadsMax) {
      const thread = this.#idle.pop() ?? this.#startThread();
      // A running thread takes the job when it has finished its own.
      if (thread === undefined && this.#busy.size > 0) return;

      const job = this.#waiting.take()!;
      if (thread === undefined) {
        this.#complete(job, checkFailed());
        continue;
      }

      this.#busy.add(thread);
      void this.#work(thread, job);
    }
  }

  /** Logs the error and returns undefined if the system denies a thread, as under a limit on processes. */
  #startThread(): PasswordThread | undefined {
    try {
      return this.#options.startThread();
    } catch (error) {
      this.#options.logger.warn("failed to start a thread to hash or verify passwords", {
        error: String(error),
      });
      return undefined;
    }
  }

  async #work(thread: PasswordThread, job: Job): Promise<void> {
    const { clock, logger } = this.#options;
    const timeout = clock.after(workMsMax, () => thread.end());
    let result: string | boolean | EtcdError;
    try {
      result = await thread.run(job.work);
      if (typeof result === "boolean") this.#waiting.recordResult(job.path, result);
      if (!this.#closed) this.#idle.push(thread);
    } catch (error) {
      thread.end();
      if (!this.#closed) logger.warn("failed to hash or verify password", { error: String(error) });
      result = this.#closed ? errors.stopped() : checkFailed();
    }
    timeout.cancel();
    this.#busy.delete(thread);
    this.#complete(job, result);
    this.#next();
    this.#scheduleIdleStop();
  }

  #complete(job: Job, result: string | boolean | EtcdError): void {
    if (job.name !== "") this.#shared.delete(job.name);
    for (const { source, result: deferred } of job.callers) {
      this.#count(source, -1);
      if (result instanceof EtcdError) deferred.reject(result);
      else deferred.resolve(result);
    }
    job.callers.clear();
  }

  /** Stops the threads after `idleMs` without work. */
  #scheduleIdleStop(): void {
    this.#idleTimer?.cancel();
    if (this.#closed || this.#busy.size > 0) return;
    this.#idleTimer = this.#options.clock.after(idleMs, () => {
      for (const thread of this.#idle.splice(0)) thread.end();
    });
  }
}

/**
 * Copies the prefix that bcrypt uses, so that the rest can be garbage-collected. One extra code unit avoids
 * splitting a surrogate pair.
 */
function significantPrefix(password: string): string {
  if (password.length <= passwordBytesMax) return password;
  return Buffer.from(password.slice(0, passwordBytesMax + 1), "utf16le").toString("utf16le");
}

function usableCost(cost: number, logger: Logger): number {
  if (cost >= bcryptCosts.min && cost <= bcryptCosts.max) return cost;
  logger.warn("use default bcrypt cost instead of the invalid given cost", {
    "min-cost": bcryptCosts.min,
    "max-cost": bcryptCosts.max,
    "default-cost": bcryptCosts.default,
    "given-cost": cost,
  });
  return bcryptCosts.default;
}

const checkFailed = (): EtcdError => new EtcdError(GrpcCode.internal, "password check failed");

/** The message is that of Go's bcrypt. etcd has no gRPC mapping for it, so the code is Unknown. */
const passwordTooLong = (): EtcdError =>
  new EtcdError(GrpcCode.unknown, "bcrypt: password length exceeds 72 bytes");
