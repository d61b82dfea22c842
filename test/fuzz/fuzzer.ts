/**
 * A coverage-guided fuzzer. It runs a target on mutated inputs and adds those that reach new code to the
 * corpus.
 */
import type { Random } from "../framework/random.ts";
import type { Coverage, CoverageSample } from "./block-coverage.ts";
import { hostSlowdown } from "./host-speed.ts";
import { Mutator } from "./mutator.ts";
import type { Target } from "./target.ts";

/** Sampling coverage takes milliseconds, so inputs run in batches. */
const batchMsMax = 500;
const batchMsMin = 10;
const minimizeMs = 5_000;
/** An input that runs faster than this cannot have allocated much memory. */
const suspiciousMs = 5;
const inputMemoryBytesMax = 256 * 1024 * 1024;

/** CPU usage of this thread only, if the runtime supports it, to exclude GC and JIT threads. */
const threadCpuUsage: () => NodeJS.CpuUsage =
  (process as { threadCpuUsage?: () => NodeJS.CpuUsage }).threadCpuUsage ?? process.cpuUsage;

export interface Failure {
  readonly error: Error;
  /** The minimized input. */
  readonly input: Uint8Array;
}

export interface FuzzerOptions {
  readonly target: Target;
  readonly coverage: Coverage;
  readonly random: Random;
  /** Called before each input runs, so that the last input can be identified if this process dies. */
  readonly onInput?: (input: Uint8Array) => void;
  readonly onFailure?: (failure: Failure) => void;
  /** RSS above which the run ends with a memory leak failure. Default: no limit. */
  readonly memoryBytesMax?: number;
  /** The corpus from an earlier run. */
  readonly corpus?: readonly Uint8Array[];
  /** Called for each input added to the corpus. */
  readonly onNew?: (input: Uint8Array) => void;
}

export class Fuzzer {
  executions = 0;
  slowestMs = 0;
  /** The value of `seconds` when an input last reached new code. */
  lastNewSeconds = 0;
  readonly failures = new Map<string, Failure>();
  readonly #options: FuzzerOptions;
  readonly #corpus: Uint8Array[] = [];
  readonly #mutator: Mutator;

  constructor(options: FuzzerOptions) {
    const { target, random } = options;
    this.#options = options;
    this.#mutator = new Mutator(random, target.dictionary ?? [], target.inputBytesMax ?? 4096);
  }

  /** CPU time used so far, which unlike wall time is unaffected by other processes. */
  get seconds(): number {
    const { user, system } = threadCpuUsage();
    return (user + system) / 1e6;
  }

  get corpusSize(): number {
    return this.#corpus.length;
  }

  /** Runs until `isOver`, which is polled after each batch, returns true. */
  async run(isOver: () => boolean): Promise<void> {
    const { coverage, target, corpus = [], memoryBytesMax = Number.POSITIVE_INFINITY } = this.#options;
    // Load the earlier corpus, shortest input first, and keep only inputs that add coverage.
    for (const input of corpus.toSorted((a, b) => a.length - b.length)) {
      await this.#try(input);
      const ran = await coverage.take();
      if (coverage.isNew(ran)) this.#corpus.push(input);
      coverage.add(ran);
    }
    this.#corpus.push(...target.seeds);
    await this.#findNew(target.seeds);
    for (let batchMs = batchMsMin; !isOver();) {
      const batch: Uint8Array[] = [];
      const endMs = performance.now() + batchMs;
      do {
        const input = this.#next();
        batch.push(input);
        const running = this.#try(input);
        if (running) await running;
      } while (performance.now() < endMs);
      const bytes = process.memoryUsage.rss();
      if (bytes > memoryBytesMax) {
        return this.#failed(
          batch.at(-1)!,
          new Error(`has grown to ${Math.round(bytes / 2 ** 20)} MiB of memory`),
        );
      }
      const ran = await coverage.take();
      if (coverage.isNew(ran)) {
        await this.#findNew(batch);
        batchMs = Math.max(batchMs / 2, batchMsMin);
      } else batchMs = Math.min(batchMs * 2, batchMsMax);
      // Coverage that did not recur on the rerun depends on more than the input. Record it anyway, so that it
      // does not trigger another bisection.
      coverage.add(ran);
    }
  }

  /** Bisects a batch to find and keep the inputs that reach new code. */
  async #findNew(inputs: readonly Uint8Array[]): Promise<void> {
    const ran = await this.#newCodeOf(inputs);
    if (ran === undefined) return;
    if (inputs.length === 1) {
      await this.#keep(inputs[0]!, ran);
      return;
    }
    const middle = inputs.length >> 1;
    await this.#findNew(inputs.slice(0, middle));
    await this.#findNew(inputs.slice(middle));
  }

  /** Runs the inputs and returns their coverage, or undefined if none of it is new. */
  async #newCodeOf(inputs: readonly Uint8Array[]): Promise<CoverageSample | undefined> {
    const { coverage } = this.#options;
    for (const input of inputs) await this.#try(input);
    const ran = await coverage.take();
    return coverage.isNew(ran) ? ran : undefined;
  }

  /**
   * Adds an input to the corpus, or only a prefix if that reaches new code: mutations rarely hit the relevant
   * bytes of a long input.
   */
  async #keep(input: Uint8Array, ran: CoverageSample): Promise<void> {
    if (input.length > 1) {
      const half = input.subarray(0, input.length >> 1);
      const ranOfHalf = await this.#newCodeOf([half]);
      if (ranOfHalf !== undefined) return this.#keep(half, ranOfHalf);
    }
    this.#options.coverage.add(ran);
    this.#corpus.push(input);
    this.lastNewSeconds = this.seconds;
    this.#options.onNew?.(input);
  }

  #next(): Uint8Array {
    const { random, target } = this.#options;
    const corpus = this.#corpus;
    // Favour recent finds: half of all inputs derive from the last 20.
    const from = random.chance(0.5) ? Math.max(0, corpus.length - 20) : 0;
    const input = corpus[random.between(from, corpus.length - 1)] ?? new Uint8Array(0);
    const changed = this.#mutator.mutate(input, random.pick(corpus) ?? input);
    return target.repair && random.chance(0.9) ? target.repair(changed) : changed;
  }

  /**
   * Returns a promise only if the target does. Most targets are synchronous, and a needless await is slow.
   */
  #try(input: Uint8Array): Promise<void> | undefined {
    this.executions++;
    this.#options.onInput?.(input);
    const startMs = performance.now();
    try {
      const running = this.#options.target.run(input);
      if (running) {
        return running.then(
          () => this.#ended(input, startMs),
          (error: unknown) => this.#failed(input, error),
        );
      }
    } catch (error) {
      return this.#failed(input, error);
    }
    return this.#ended(input, startMs);
  }

  #ended(input: Uint8Array, startMs: number): Promise<void> | undefined {
    const tookMs = performance.now() - startMs;
    if (tookMs <= suspiciousMs && tookMs <= this.slowestMs) return undefined;
    return this.#remeasure(input, tookMs);
  }

  /** Reruns a slow input. Another process may have delayed it, so only reproducible CPU time counts. */
  async #remeasure(input: Uint8Array, firstMs: number): Promise<void> {
    const { target } = this.#options;
    let leastMs = firstMs;
    let leastBytes = Number.POSITIVE_INFINITY;
    for (let i = 0; i < 2; i++) {
      const startBytes = process.memoryUsage.rss();
      const start = process.cpuUsage();
      await target.run(input);
      const { user, system } = process.cpuUsage(start);
      leastMs = Math.min(leastMs, (user + system) / 1000);
      leastBytes = Math.min(leastBytes, process.memoryUsage.rss() - startBytes);
    }
    // Keep the slowest input so far: mutating it may produce one that exceeds the limit.
    if (leastMs > 1.2 * this.slowestMs) this.#corpus.push(input);
    this.slowestMs = Math.max(this.slowestMs, leastMs);
    const { slowMs = 250 } = target;
    // Measuring the host takes time, which only a suspect is worth.
    const isSlow = leastMs > slowMs && leastMs > slowMs * hostSlowdown();
    if (isSlow) await this.#failed(input, new Error(`took ${Math.round(leastMs)} ms`));
    if (leastBytes > inputMemoryBytesMax) {
      await this.#failed(input, new Error(`took ${Math.round(leastBytes / 2 ** 20)} MiB of memory`));
    }
  }

  async #failed(input: Uint8Array, thrown: unknown): Promise<void> {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    const kind = kindOf(error);
    if (this.failures.has(kind)) return;
    // Record the failure first, because it may recur during minimization.
    this.failures.set(kind, { error, input });
    const failure = { error, input: await this.#minimize(input, kind) };
    this.failures.set(kind, failure);
    this.#options.onFailure?.(failure);
  }

  /** Removes the bytes that are not needed to reproduce the failure. */
  async #minimize(input: Uint8Array, kind: string): Promise<Uint8Array> {
    const endMs = performance.now() + minimizeMs;
    let least = input;
    for (let size = Math.ceil(input.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      for (let at = 0; at < least.length && performance.now() < endMs;) {
        const shorter = Uint8Array.from([...least.subarray(0, at), ...least.subarray(at + size)]);
        if (await this.#failsLike(shorter, kind)) least = shorter;
        else at += size;
      }
    }
    return least;
  }

  async #failsLike(input: Uint8Array, kind: string): Promise<boolean> {
    try {
      await this.#options.target.run(input);
      return false;
    } catch (error) {
      return error instanceof Error && kindOf(error) === kind;
    }
  }
}

/** Returns a deduplication key: the first line of the error, ignoring numbers and IDs. */
function kindOf({ name, message }: Error): string {
  const [line = ""] = message.split("\n", 1);
  return `${name}: ${line.replaceAll(/\b[\da-f]+\b/g, "0").slice(0, 100)}`;
}
