/**
 * A history that is reproducible from its seed, one memtable at a time, so that a store can be verified at
 * any position.
 */
import { Prng } from "../../../lib/testing/prng.ts";
import type { SealedMemtable } from "../backend.ts";
import { type Change, HistoryBuilder } from "./history-builder.ts";
import { NaiveModel } from "./naive-model.ts";

export interface KnownHistoryOptions {
  readonly seed: number;
  readonly keys: number;
  /** Maximum number of transactions per memtable. */
  readonly transactionsMax: number;
  /** Probability that a memtable also compacts. */
  readonly compactions: number;
}

export class KnownHistory {
  readonly #random: Prng;
  readonly #options: KnownHistoryOptions;
  readonly #builder = new HistoryBuilder();

  constructor(options: KnownHistoryOptions) {
    this.#options = options;
    this.#random = new Prng(options.seed);
  }

  get appliedIndex(): number {
    return this.#builder.appliedIndex;
  }

  next(): SealedMemtable {
    const { keys, transactionsMax, compactions } = this.#options;
    const builder = this.#builder;
    const random = this.#random;
    for (let i = 1 + random.below(transactionsMax); i > 0; i--) {
      const changes = new Map<string, Change>();
      for (let j = 1 + random.below(3); j > 0; j--) {
        const key = `/registry/things/${random.below(keys)}`;
        const lease = random.chance(0.2) ? BigInt(1 + random.below(3)) : 0n;
        // Distinct contents reveal large values whose blocks are mixed up.
        const value = "".padEnd(
          6 * random.below(random.chance(0.02) ? 1000 : 20),
          `${builder.revision}.${j} `,
        );
        changes.set(key, random.chance(0.15) ? { delete: key } : { put: key, value, lease });
      }
      builder.transaction(...changes.values());
    }
    if (random.chance(0.3))
      builder.meta("lease", `lease ${random.below(9)}`, `granted at ${builder.revision}`);
    if (random.chance(compactions)) {
      const { compactRevision, revision } = builder;
      builder.compactTo(compactRevision + random.below(revision - compactRevision + 1));
    }
    return builder.memtable();
  }

  /** Replays the history up to `appliedIndex`. Returns undefined if that is not a memtable boundary. */
  modelAt(appliedIndex: number): NaiveModel | undefined {
    const model = new NaiveModel();
    while (this.#builder.appliedIndex < appliedIndex) model.write(this.next());
    return this.#builder.appliedIndex === appliedIndex ? model : undefined;
  }
}
