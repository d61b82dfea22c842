/** Records the outcome and latency of the workload's writes. */
import { Api, type Change } from "./api.ts";

export interface WriteOutcome {
  /** `performance.now()` times of the request and of its completion. */
  readonly sentAt: number;
  readonly endedAt: number;
  readonly error: string | undefined;
}

export class WriteOutcomes {
  readonly all: WriteOutcome[] = [];

  async of<T>(call: Promise<T>): Promise<T> {
    const sentAt = performance.now();
    const note = (error: string | undefined) => this.all.push({ sentAt, endedAt: performance.now(), error });
    try {
      const result = await call;
      note(undefined);
      return result;
    } catch (error) {
      note((error as Error).message);
      throw error;
    }
  }

  /** Counts the writes acknowledged in [fromMs, untilMs). */
  acknowledged(fromMs: number, untilMs: number): number {
    return this.all.filter(({ error, endedAt }) => !error && endedAt >= fromMs && endedAt < untilMs).length;
  }

  get longestMs(): number {
    return this.all.reduce((longest, { sentAt, endedAt }) => Math.max(longest, endedAt - sentAt), 0);
  }
}

export class TimedApi extends Api {
  readonly #outcomes: WriteOutcomes;

  constructor(url: string, outcomes: WriteOutcomes) {
    super(url);
    this.#outcomes = outcomes;
  }

  override change(changes: readonly Change[]): Promise<number> {
    return this.#outcomes.of(super.change(changes));
  }
}
