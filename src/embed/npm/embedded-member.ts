/** The member behind an `Etcd`. It may restart within the process, and its in-process clients follow it. */
import type { Config } from "../../config/config.ts";
import { holdProcess } from "../../lib/runtime/process/lifetime.ts";
import type { GrpcRoutes } from "../../transport/grpc.ts";
import type { RunningMember } from "../member.ts";
import { type SuperviseOptions, superviseMember } from "../supervise-member.ts";
import type { LocalServer } from "./local-channel.ts";

interface EmbeddedOptions extends Pick<SuperviseOptions, "config" | "logger" | "peers"> {
  readonly signal: AbortSignal | undefined;
  readonly onFatal: (error: Error) => void;
}

export class EmbeddedMember implements LocalServer {
  routes: GrpcRoutes | undefined;
  hasEnded = false;
  readonly #stopping = new AbortController();
  readonly #listeners = new Set<() => void>();
  readonly #ready = Promise.withResolvers<void>();
  /** Settles when the member has stopped for good. */
  readonly #ended: Promise<void>;
  /** A listener holds the process also while its port is closed. */
  readonly #listens: boolean;
  /** Undefined while the member is only waiting for in-process calls, which hold the process themselves. */
  #releaseProcess: (() => void) | undefined = holdProcess();
  #latest: RunningMember | undefined;
  #failure: Error | undefined;

  private constructor({ signal, onFatal, ...options }: EmbeddedOptions) {
    this.#listens = options.peers || hasClientListener(options.config);
    const running = superviseMember({
      ...options,
      signal: this.#stopping.signal,
      // After the start, the application would not learn of a wait.
      mayWait: () => signal !== undefined && this.#latest === undefined,
      onServing: (member, isReady) => {
        if (isReady) this.#serve(member);
      },
      onClosing: (fatal) => {
        this.#releaseProcess ??= holdProcess();
        this.routes = undefined;
        this.#failure = fatal;
      },
    });

    const fail = (error: Error) => {
      // `start` or `stop` rejects with the error then.
      const hasCaller = this.#latest === undefined || this.#stopping.signal.aborted;
      this.#failure = error;
      this.#end();
      if (hasCaller) throw error;
      queueMicrotask(() => onFatal(error));
    };
    const stopped = () => {
      if (this.#stopping.signal.aborted) this.#end();
      else fail(new Error("the member has been removed from its cluster"));
    };
    this.#ended = running.then(stopped, fail);
  }

  /** Resolves when the member is ready. Nothing is left open on failure. @throws as `Etcd.start` does. */
  static async start(options: EmbeddedOptions): Promise<EmbeddedMember> {
    const { signal } = options;
    signal?.throwIfAborted();

    const member = new EmbeddedMember(options);
    const cancel = () => member.#stopping.abort(signal?.reason);
    signal?.addEventListener("abort", cancel);
    await Promise.race([member.#ready.promise, member.#ended]).finally(() =>
      signal?.removeEventListener("abort", cancel),
    );

    if (member.#latest === undefined) throw member.#stopping.signal.reason;
    return member;
  }

  /** The member that serves, or has served last. */
  get latest(): RunningMember {
    return this.#latest!;
  }

  failure(): Error | undefined {
    return this.#failure ?? this.#latest?.failure();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** During a restart, waits for the next member. A member that has stopped responds with status 503. */
  async fetch(request: Request): Promise<Response> {
    const { signal } = request;
    while (this.routes === undefined && !this.hasEnded && !signal.aborted) await this.#untilChange(signal);
    return this.latest.fetch(request);
  }

  /** Also resolves when `signal` is aborted. */
  async #untilChange(signal: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = () => resolve();
    const unsubscribe = this.onChange(wake);
    signal.addEventListener("abort", wake);

    await promise;
    unsubscribe();
    signal.removeEventListener("abort", wake);
  }

  /** Completes in-flight requests and releases all resources. */
  async stop(): Promise<void> {
    // A script may end before the backup writer's first poll.
    if (this.routes !== undefined) await this.latest.startBackupNow();

    this.#stopping.abort();
    return this.#ended;
  }

  #serve(member: RunningMember): void {
    this.#latest = member;
    this.routes = member.routes;
    if (!this.#listens) this.#release();
    this.#ready.resolve();
    this.#notify();
  }

  #end(): void {
    this.hasEnded = true;
    this.#release();
    this.#notify();
  }

  #release(): void {
    this.#releaseProcess?.();
    this.#releaseProcess = undefined;
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}

const hasClientListener = ({ listenClientUrls, listenClientHttpUrls, listenMetricsUrls }: Config): boolean =>
  [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls].length > 0;
