/**
 * Block coverage from the runtime's built-in profiler, so no instrumentation is needed. node:inspector
 * exposes it on both Bun (JavaScriptCore) and Node (V8).
 */
import { Session } from "node:inspector";

interface Range {
  readonly startOffset: number;
  readonly endOffset: number;
  readonly count: number;
}

interface Script {
  readonly url: string;
  readonly functions: readonly { readonly ranges: readonly Range[] }[];
}

/** The functions that ran since the last sample, keyed by script and offsets, with their blocks. */
export type CoverageSample = ReadonlyMap<string, readonly Range[]>;

interface FunctionCoverage {
  /** 1 for each source character of the function that has been executed. */
  readonly ran: Uint8Array;
  /** Start offsets of the function's blocks. */
  readonly starts: Set<number>;
  /**
   * Execution paths through the function seen so far. A path that recurs, as most do, is not compared again.
   */
  readonly paths: Set<string>;
}

export type Coverage = Pick<BlockCoverage, "take" | "isNew" | "add" | "blocks">;

/** For machine code, which reports no coverage. */
export const noCoverage: Coverage = { take: async () => new Map(), isNew: () => false, add() {}, blocks: 0 };

export class BlockCoverage {
  readonly #session = new Session();
  readonly #covers: (url: string) => boolean;
  readonly #seen = new Map<string, FunctionCoverage>();

  private constructor(covers: (url: string) => boolean) {
    this.#covers = covers;
  }

  /** Must be called before the covered code is loaded. `covers` selects scripts by URL or path. */
  static async start(covers: (url: string) => boolean): Promise<BlockCoverage> {
    const coverage = new BlockCoverage(covers);
    coverage.#session.connect();
    await coverage.#post("Profiler.enable");
    await coverage.#post("Profiler.startPreciseCoverage", { callCount: false, detailed: true });
    return coverage;
  }

  stop(): void {
    this.#session.disconnect();
  }

  /** Returns the coverage since the last call. */
  async take(): Promise<CoverageSample> {
    const { result } = (await this.#post("Profiler.takePreciseCoverage")) as { result: readonly Script[] };
    const ran = new Map<string, readonly Range[]>();
    for (const { url, functions } of result) {
      if (!this.#covers(url)) continue;
      for (const { ranges } of functions) {
        const [functionRange] = ranges;
        if (functionRange && functionRange.count > 0)
          ran.set(`${url}:${functionRange.startOffset}:${functionRange.endOffset}`, ranges);
      }
    }
    return ran;
  }

  /** Whether the sample includes code that has not run before. */
  isNew(ran: CoverageSample): boolean {
    for (const [functionKey, ranges] of ran) {
      const seen = this.#seen.get(functionKey);
      if (seen === undefined) return true;
      if (!seen.paths.has(pathSignature(ranges)) && hasNew(executedMask(ranges), seen.ran)) return true;
    }
    return false;
  }

  add(ran: CoverageSample): void {
    for (const [functionKey, ranges] of ran) {
      const { startOffset: start, endOffset: end } = ranges[0]!;
      const seen = this.#seen.get(functionKey) ?? emptySeen(end - start);
      this.#seen.set(functionKey, seen);
      const signature = pathSignature(ranges);
      if (seen.paths.has(signature)) continue;
      seen.paths.add(signature);
      const now = executedMask(ranges);
      for (let at = 0; at < now.length; at++) seen.ran[at]! |= now[at]!;
      for (const { startOffset, endOffset } of ranges) {
        seen.starts.add(startOffset - start);
        if (endOffset < end) seen.starts.add(endOffset - start);
      }
    }
  }

  /** Total number of executed blocks. */
  get blocks(): number {
    let count = 0;
    for (const { ran, starts } of this.#seen.values()) for (const at of starts) count += ran[at] ?? 0;
    return count;
  }

  #post(method: string, parameters: object = {}): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#session.post(method, parameters, (error, result) => (error ? reject(error) : resolve(result)));
    });
  }
}

const emptySeen = (length: number): FunctionCoverage => ({
  ran: new Uint8Array(length),
  starts: new Set(),
  paths: new Set(),
});

function pathSignature(ranges: readonly Range[]): string {
  let signature = "";
  for (const { startOffset, endOffset, count } of ranges) {
    signature += `${startOffset}${count > 0 ? "+" : "-"}${endOffset} `;
  }
  return signature;
}

function hasNew(now: Uint8Array, before: Uint8Array): boolean {
  for (let at = 0; at < now.length; at++) if (now[at]! > before[at]!) return true;
  return false;
}

/**
 * Returns 1 for each executed source character of a function. Inner ranges follow, and override, their
 * enclosing ranges.
 */
function executedMask(ranges: readonly Range[]): Uint8Array {
  const { startOffset: start, endOffset: end } = ranges[0]!;
  const ran = new Uint8Array(end - start);
  for (const { startOffset, endOffset, count } of ranges) {
    ran.fill(count > 0 ? 1 : 0, startOffset - start, endOffset - start);
  }
  return ran;
}
