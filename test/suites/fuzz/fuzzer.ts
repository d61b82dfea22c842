/**
 * Runs a target with one changed input after the other. Inputs that reach code which none reached before are kept, and
 * changed in their turn: so the inputs find their way into the code.
 */
import type { Random } from "../../support/random.ts";
import type { BlockCoverage, Ran } from "./block-coverage.ts";
import { Mutator } from "./mutator.ts";
import type { Target } from "./target.ts";

/** Looking at what ran costs some milliseconds, so it is done once for many inputs. */
const batchMsMax = 500;
const batchMsMin = 10;
const minimizeMs = 5_000;
/** An input that takes no time cannot have taken much memory either. */
const suspiciousMs = 5;
const inputMemoryBytesMax = 256 * 1024 * 1024;

/** Of this thread alone, where the runtime can tell: others collect garbage and compile. */
const threadCpuUsage: () => NodeJS.CpuUsage =
  (process as { threadCpuUsage?: () => NodeJS.CpuUsage }).threadCpuUsage ?? process.cpuUsage;

export interface Fault {
  readonly error: Error;
  /** As short as it could be made. */
  readonly input: Uint8Array;
}

export interface FuzzerOptions {
  readonly target: Target;
  readonly coverage: BlockCoverage;
  readonly random: Random;
  /** Called with each input before it runs: whoever outlives this process can tell which was the last. */
  readonly onInput?: (input: Uint8Array) => void;
  readonly onFault?: (fault: Fault) => void;
  /** A process that grows beyond this has a leak: that is a fault, and ends the run. Default: no limit. */
  readonly memoryBytesMax?: number;
  /** What an earlier run kept. */
  readonly corpus?: readonly Uint8Array[];
  /** Called with each input that is kept. */
  readonly onNew?: (input: Uint8Array) => void;
}

export class Fuzzer {
  executions = 0;
  slowestMs = 0;
  /** When an input last reached new code, in `seconds`. */
  lastNewSeconds = 0;
  readonly faults = new Map<string, Fault>();
  readonly #options: FuzzerOptions;
  readonly #corpus: Uint8Array[] = [];
  readonly #mutator: Mutator;

  constructor(options: FuzzerOptions) {
    const { target, random } = options;
    this.#options = options;
    this.#mutator = new Mutator(random, target.words ?? [], target.inputBytesMax ?? 4096);
  }

  /** Processor time so far: on a busy machine, other processes have the rest. */
  get seconds(): number {
    const { user, system } = threadCpuUsage();
    return (user + system) / 1e6;
  }

  get corpusSize(): number {
    return this.#corpus.length;
  }

  /** Runs until `isOver` says so, which is asked now and then. */
  async run(isOver: () => boolean): Promise<void> {
    const { coverage, target, corpus = [], memoryBytesMax = Number.POSITIVE_INFINITY } = this.#options;
    // The shortest that reach all that is reached: the others cost time, and lead nowhere else.
    for (const input of corpus.toSorted((a, b) => a.length - b.length)) {
      await this.#try(input);
      const ran = await coverage.take();
      if (coverage.isNew(ran)) this.#corpus.push(input);
      coverage.add(ran);
    }
    this.#corpus.push(...target.seeds);
    await this.#findNew(target.seeds);
    for (let batchMs = batchMsMin; !isOver(); ) {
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
      // Code that a second run does not reach depends on more than the input. It is not looked for again.
      coverage.add(ran);
    }
  }

  /** Keeps the inputs among these that reach new code, which it finds by halves. */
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

  /** What ran with these inputs; undefined if all of it had run before. */
  async #newCodeOf(inputs: readonly Uint8Array[]): Promise<Ran | undefined> {
    const { coverage } = this.#options;
    for (const input of inputs) await this.#try(input);
    const ran = await coverage.take();
    return coverage.isNew(ran) ? ran : undefined;
  }

  /** Only its beginning, if that is enough: changes rarely meet what matters in a long input. */
  async #keep(input: Uint8Array, ran: Ran): Promise<void> {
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
    // The newest lead on: half of all inputs come from them.
    const from = random.chance(0.5) ? Math.max(0, corpus.length - 20) : 0;
    const input = corpus[random.between(from, corpus.length - 1)] ?? new Uint8Array(0);
    const changed = this.#mutator.mutate(input, random.pick(corpus) ?? input);
    return target.repair && random.chance(0.9) ? target.repair(changed) : changed;
  }

  /** Gives a promise only if the target does: most do not, and waiting for nothing takes time. */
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
    return this.#lookAgain(input, tookMs);
  }

  /** Another process may have held this one up, so what counts is processor time, and only if it is taken again. */
  async #lookAgain(input: Uint8Array, firstMs: number): Promise<void> {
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
    // What takes longer than anything before may lead to what takes too long.
    if (leastMs > 1.2 * this.slowestMs) this.#corpus.push(input);
    this.slowestMs = Math.max(this.slowestMs, leastMs);
    const { slowMs = 250 } = target;
    if (leastMs > slowMs) await this.#failed(input, new Error(`took ${Math.round(leastMs)} ms`));
    if (leastBytes > inputMemoryBytesMax) {
      await this.#failed(input, new Error(`took ${Math.round(leastBytes / 2 ** 20)} MiB of memory`));
    }
  }

  async #failed(input: Uint8Array, thrown: unknown): Promise<void> {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    const kind = kindOf(error);
    if (this.faults.has(kind)) return;
    // Noted at once, because the same may fail again while it is being shortened.
    this.faults.set(kind, { error, input });
    const fault = { error, input: await this.#minimize(input, kind) };
    this.faults.set(kind, fault);
    this.#options.onFault?.(fault);
  }

  /** Leaves out whatever the fault does not need. */
  async #minimize(input: Uint8Array, kind: string): Promise<Uint8Array> {
    const endMs = performance.now() + minimizeMs;
    let least = input;
    for (let size = Math.ceil(input.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      for (let at = 0; at < least.length && performance.now() < endMs; ) {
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

/** Faults of one kind say the same, but for numbers and ids. */
function kindOf({ name, message }: Error): string {
  const [line = ""] = message.split("\n", 1);
  return `${name}: ${line.replaceAll(/\b[\da-f]+\b/g, "0").slice(0, 100)}`;
}
