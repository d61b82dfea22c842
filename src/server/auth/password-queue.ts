/**
 * Runs bcrypt on a few worker threads, because a hash takes tens of milliseconds. Jobs are queued fairly
 * (`PasswordScheduler`), so a client that floods Authenticate delays only itself.
 *
 * Identical concurrent jobs are coalesced: when a thousand clients of one user reconnect after an outage,
 * their password is verified once.
 */
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { PasswordThread, PasswordWork } from "../../lib/password-work.ts";
import { type PasswordPath, PasswordTurns } from "./password-turns.ts";
import type { Asking, PasswordHasher } from "./token-provider.ts";

/**
 * Maximum number of waiting callers. Each uses 3.5 KiB including its call, or 30 KiB with its own connection,
 * for a total of 60 to 500 MiB.
 */
const askersMax = 16_384;
/** Maximum number of waiting callers per source address, which leaves capacity for others. */
const askersPerSourceMax = askersMax / 2;
/** Maximum number of distinct queued passwords per user and source. At most one of them is correct. */
const passwordsPerUserMax = 1024;
/** Threads are stopped after this idle time, because each uses several megabytes. */
const idleMs = 60_000;
/** A hash that takes longer (a cost above about 17) is aborted, because other jobs need the thread. */
const workMsMax = 60_000;

/** bcrypt uses only this many bytes of a password. */
export const passwordBytesMax = 72;
export const bcryptCosts = { min: 4, max: 31, default: 10 } as const;

export interface PasswordQueueOptions {
  readonly startThread: () => PasswordThread;
  readonly threadsMax: number;
  /** `--bcrypt-cost`. */
  readonly cost: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Asker {
  readonly source: string;
  readonly answer: PromiseWithResolvers<string | boolean>;
}

interface Question {
  readonly work: PasswordWork;
  readonly path: PasswordPath;
  readonly askers: Set<Asker>;
  /** The key for coalescing identical jobs; empty if the job cannot be shared. */
  readonly name: string;
}

export class PasswordQueue implements PasswordHasher {
  readonly #options: PasswordQueueOptions;
  readonly #cost: number;
  readonly #waiting = new PasswordTurns<Question>();
  readonly #shared = new Map<string, Question>();
  readonly #idle: PasswordThread[] = [];
  readonly #busy = new Set<PasswordThread>();
  #askers = 0;
  readonly #askersOf = new Map<string, number>();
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
  get askers(): number {
    return this.#askers;
  }

  async hash(password: string, asking: Asking = {}): Promise<string> {
    if (Buffer.byteLength(password) > passwordBytesMax) throw passwordTooLong();
    const work = { kind: "hash", password, cost: this.#cost } as const;
    return (await this.#ask(work, asking, "")) as string;
  }

  async matches(password: string, hash: string, asking: Asking = {}): Promise<boolean> {
    const work = { kind: "match", password: significant(password), hash } as const;
    return (await this.#ask(work, asking, `${hash}\n${work.password}`)) as boolean;
  }

  close(): void {
    this.#closed = true;
    this.#idleTimer?.cancel();
    for (const thread of this.#idle.splice(0)) thread.end();
    for (const thread of this.#busy) thread.end();
    for (let question = this.#waiting.take(); question; question = this.#waiting.take()) {
      this.#answer(question, errors.stopped());
    }
  }

  #ask(work: PasswordWork, { source = "", signal }: Asking, name: string): Promise<string | boolean> {
    if (this.#closed) return Promise.reject(errors.stopped());
    if (signal?.aborted) return Promise.reject(errors.contextCanceled());
    if (this.#askers >= askersMax || this.#countOf(source) >= askersPerSourceMax) {
      return Promise.reject(errors.tooManyRequests());
    }
    let question = this.#shared.get(name);
    if (!question) {
      const path = [source, work.kind === "match" ? work.hash : ""] as const;
      if (work.kind === "match" && this.#waiting.sizeUnder(path) >= passwordsPerUserMax) {
        return Promise.reject(errors.tooManyRequests());
      }
      question = { work, path, askers: new Set(), name };
      if (name !== "") this.#shared.set(name, question);
      this.#waiting.put(path, question);
    }
    const asker = { source, answer: Promise.withResolvers<string | boolean>() };
    question.askers.add(asker);
    this.#count(source, 1);
    if (signal) this.#giveUpOn(signal, question, asker);
    this.#next();
    return asker.answer.promise;
  }

  #countOf(source: string): number {
    return this.#askersOf.get(source) ?? 0;
  }

  #count(source: string, change: 1 | -1): void {
    this.#askers += change;
    const count = this.#countOf(source) + change;
    if (count === 0) this.#askersOf.delete(source);
    else this.#askersOf.set(source, count);
  }

  #giveUpOn(signal: AbortSignal, question: Question, asker: Asker): void {
    const gone = () => {
      if (!question.askers.delete(asker)) return;
      this.#count(asker.source, -1);
      asker.answer.reject(errors.contextCanceled());
      if (question.askers.size > 0 || !this.#waiting.remove(question.path, question)) return;
      this.#shared.delete(question.name);
    };
    signal.addEventListener("abort", gone, { once: true });
    const forget = () => signal.removeEventListener("abort", gone);
    asker.answer.promise.then(forget, forget);
  }

  #next(): void {
    while (this.#waiting.size > 0 && this.#busy.size < this.#options.threadsMax) {
      const thread = this.#idle.pop() ?? this.#options.startThread();
      const question = this.#waiting.take()!;
      this.#busy.add(thread);
      void this.#work(thread, question);
    }
  }

  async #work(thread: PasswordThread, question: Question): Promise<void> {
    const { clock, logger } = this.#options;
    const tooLong = clock.after(workMsMax, () => thread.end());
    let answer: string | boolean | EtcdError;
    try {
      answer = await thread.run(question.work);
      if (typeof answer === "boolean") this.#waiting.found(question.path, answer);
      if (!this.#closed) this.#idle.push(thread);
    } catch (error) {
      thread.end();
      if (!this.#closed) logger.warn("failed to hash or verify password", { error: String(error) });
      answer = this.#closed ? errors.stopped() : new EtcdError(GrpcCode.internal, "password check failed");
    }
    tooLong.cancel();
    this.#busy.delete(thread);
    this.#answer(question, answer);
    this.#next();
    this.#restLater();
  }

  #answer(question: Question, answer: string | boolean | EtcdError): void {
    if (question.name !== "") this.#shared.delete(question.name);
    for (const { source, answer: asked } of question.askers) {
      this.#count(source, -1);
      if (answer instanceof EtcdError) asked.reject(answer);
      else asked.resolve(answer);
    }
    question.askers.clear();
  }

  /** Stops the threads after `idleMs` without work. */
  #restLater(): void {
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
function significant(password: string): string {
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

/** The message is that of Go's bcrypt. etcd has no gRPC mapping for it, so the code is Unknown. */
const passwordTooLong = (): EtcdError =>
  new EtcdError(GrpcCode.unknown, "bcrypt: password length exceeds 72 bytes");
