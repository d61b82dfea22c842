/**
 * Lets concurrent HashKV calls share one pass over the history. Every caller advances the shared pass when it
 * is scheduled, so the pass continues as long as any of them remains. Results are not cached: a later call
 * reads the data again, because HashKV is how operators detect corruption.
 */
import type { DiskSteps, Pause } from "../../../lib/steps.ts";
import type { Layers } from "../overlay/layers.ts";
import type { RevisionHash } from "../types.ts";
import { hashByRevision } from "./hash.ts";
import type { ReadPins } from "./read-pins.ts";

interface Pass {
  readonly steps: DiskSteps<RevisionHash>;
  readonly hashRevision: number;
  readonly compactRevision: number;
  /** The store's revision when the pass started. */
  readonly startRevision: number;
  callers: number;
  /** What the last step yielded. */
  pause: Pause;
  outcome: { readonly hash: RevisionHash } | { readonly error: unknown } | undefined;
}

export class SharedHashes {
  readonly #layers: Layers;
  readonly #pins: ReadPins;
  readonly #running = new Set<Pass>();

  constructor(layers: Layers, pins: ReadPins) {
    this.#layers = layers;
    this.#pins = pins;
  }

  /**
   * Like `hashByRevision`, but shares a pass. If a call for the current revision (0) finds a pass at an older
   * revision, it waits for that pass and shares the next one. A burst of calls therefore costs at most two
   * passes while the store is being written.
   */
  *hash(requested: number): DiskSteps<RevisionHash> {
    const { revision, compactRevision } = this.#layers;
    const isLatest = (pass: Pass) => pass.hashRevision === pass.startRevision;
    const fits = (pass: Pass) =>
      pass.compactRevision >= compactRevision &&
      (requested > 0 ? pass.hashRevision === requested : isLatest(pass) && pass.hashRevision >= revision);
    const find = (test: (pass: Pass) => boolean) => [...this.#running].find(test);
    const outdated = requested > 0 || find(fits) ? undefined : find(isLatest);
    if (outdated !== undefined) yield* this.#advance(outdated);
    const outcome = yield* this.#advance(find(fits) ?? this.#start(requested));
    if ("error" in outcome) throw outcome.error;
    return outcome.hash.revision < revision ? { ...outcome.hash, revision } : outcome.hash;
  }

  #start(requested: number): Pass {
    const { revision, compactRevision } = this.#layers;
    const pass: Pass = {
      steps: hashByRevision(this.#layers, this.#pins, requested),
      hashRevision: requested > 0 ? requested : revision,
      compactRevision,
      startRevision: revision,
      callers: 0,
      pause: undefined,
      outcome: undefined,
    };
    this.#running.add(pass);
    return pass;
  }

  *#advance(pass: Pass): DiskSteps<NonNullable<Pass["outcome"]>> {
    pass.callers++;
    try {
      let awaited: Pause;
      for (;;) {
        // A caller must not overtake a disk read that another caller is waiting for.
        const isBlocked = pass.pause !== undefined && pass.pause !== awaited;
        if (pass.outcome === undefined && !isBlocked) this.#step(pass);
        if (pass.outcome !== undefined) return pass.outcome;

        awaited = pass.pause;
        yield awaited;
      }
    } finally {
      this.#leave(pass);
    }
  }

  /** Abandons a running pass when its last caller leaves. */
  #leave(pass: Pass): void {
    pass.callers--;
    if (pass.callers > 0) return;

    const wasRunning = this.#running.delete(pass);
    if (wasRunning) pass.steps.return(undefined as never);
  }

  #step(pass: Pass): void {
    try {
      const step = pass.steps.next();
      if (step.done) pass.outcome = { hash: step.value };
      else pass.pause = step.value;
    } catch (error) {
      pass.outcome = { error };
    }
    if (pass.outcome !== undefined) this.#running.delete(pass);
  }
}
