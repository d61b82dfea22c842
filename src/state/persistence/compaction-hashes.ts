/**
 * Compaction hashes. Each covers all key versions up to the compaction's revision, with the previous
 * compaction as the compact revision, and is computed before any version is deleted. All members compact at
 * the same revisions, so these hashes can be compared at any later time. Hashes of the current state would
 * have to be computed by all members at the same revision.
 */
import { isCorruption } from "../../codec/errors/etcd-error.ts";
import type { Revision } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import type { RevisionHash } from "../mvcc/types.ts";

/** Only the latest hashes are kept, as in etcd. */
const hashesMax = 10;

/** A compaction that has been applied but has not deleted any versions yet. */
interface Scheduled {
  readonly revision: Revision;
  readonly previous: Revision;
}

export type CompactionHash = Omit<RevisionHash, "revision">;

export interface CompactionHashesOptions {
  readonly logger: Logger;
  /** Computes the hash at `revision`, treating `previous` as the compact revision. */
  readonly hash: (revision: Revision, previous: Revision) => DiskSteps<RevisionHash>;
  /** Runs steps interleaved with other work; rejects with any error they throw. */
  readonly run: <T>(steps: DiskSteps<T>) => Promise<T>;
}

export class CompactionHashes {
  readonly #options: CompactionHashesOptions;
  #scheduled: Scheduled[] = [];
  /** Sorted by revision. */
  #hashes: CompactionHash[] = [];

  constructor(options: CompactionHashesOptions) {
    this.#options = options;
  }

  /** Records an applied compaction, to be hashed before physical compaction starts. */
  scheduled(revision: Revision, previous: Revision): void {
    this.#scheduled.push({ revision, previous });
    // Skip hashes that would be evicted immediately.
    if (this.#scheduled.length > hashesMax) this.#scheduled.shift();
  }

  latestFirst(): readonly CompactionHash[] {
    return [...this.#hashes].reverse();
  }

  at(revision: number): CompactionHash | undefined {
    return this.#hashes.find(({ hashRevision }) => hashRevision === revision);
  }

  /**
   * Hashes all compactions up to `revision`; no version may be deleted meanwhile. A compaction scheduled
   * before a restart is skipped, because its predecessor is unknown.
   */
  async compute(revision: Revision, signal: { readonly aborted: boolean }): Promise<void> {
    const due = this.#scheduled.filter((compaction) => compaction.revision <= revision);
    this.#scheduled = this.#scheduled.filter((compaction) => compaction.revision > revision);
    for (const compaction of due) {
      const hash = await this.#options
        .run(untilAborted(this.#options.hash(compaction.revision, compaction.previous), signal))
        .catch((error: unknown) => {
          // The compaction continues without a hash. It may even remove the corrupt version.
          if (!isCorruption(error)) throw error;
        });
      if (hash === undefined) return;
      this.#store(hash);
    }
  }

  #store({ hash, hashRevision, compactRevision }: RevisionHash): void {
    this.#options.logger.info("storing new hash", {
      hash,
      revision: hashRevision,
      "compact-revision": compactRevision,
    });
    this.#hashes.push({ hash, hashRevision, compactRevision });
    this.#hashes.sort((a, b) => a.hashRevision - b.hashRevision);
    if (this.#hashes.length > hashesMax) this.#hashes.shift();
  }
}

function* untilAborted<T>(
  steps: DiskSteps<T>,
  signal: { readonly aborted: boolean },
): DiskSteps<T | undefined> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    if (signal.aborted) {
      steps.return(undefined as T);
      return undefined;
    }
    yield step.value;
  }
}
