/** Deletes the keys that a question has named, and keeps the record that an undo needs. */
import { txn } from "../client/methods/kv.ts";
import { Compare_CompareResult, Compare_CompareTarget } from "../codec/gen/services.ts";
import { call } from "./api.ts";
import { deletionsAfter, type PastKeys, rememberDeletion } from "./deletions.ts";
import { writeAndVerify } from "./outcome.ts";
import { countKeys, perTxn, rangeOf, type Selected } from "./selection.ts";

/** One transaction that has deleted keys. */
export interface Deletion {
  readonly selected: readonly Selected[];
  readonly revision: number;
  readonly count: number;
}

/** The comparisons that no selected key has been written after `revision`. */
const notWrittenAfter = (selected: readonly Selected[], revision: number) =>
  selected.map((one) => ({
    ...rangeOf(one),
    target: Compare_CompareTarget.MOD,
    result: Compare_CompareResult.LESS,
    mod_revision: BigInt(revision + 1),
  }));

/** Deletes in batches. After a failure, a further call continues with the batch that failed. */
export class KeyDeleter {
  readonly deletions: Deletion[] = [];
  readonly #batches: (readonly Selected[])[];
  /** Set while the first batch has been sent without a response: a revision before it was sent. */
  #sentAfter: number | undefined;

  constructor(selected: readonly Selected[]) {
    this.#batches = [...perTxn(selected)];
  }

  get deletedCount(): number {
    return this.deletions.reduce((sum, { count }) => sum + count, 0);
  }

  /** Returns what has not been deleted yet, after looking for the effect of an unanswered request. */
  async remaining(): Promise<Selected[]> {
    await this.#findSentBatch();
    return this.#batches.flat();
  }

  /** Whether a remaining key has been written after `revision`. */
  async isWrittenAfter(revision: number): Promise<boolean> {
    for (const batch of this.#batches) {
      const { succeeded } = await call(txn, { compare: notWrittenAfter(batch, revision) });
      if (!succeeded) return true;
    }
    return false;
  }

  /**
   * Deletes the remaining keys. Stops, and returns false, at a key that has been written after `seenAt`.
   * @param seenAt Undefined deletes the keys regardless.
   * @param knownRevision A recent revision of the store.
   * @param onBatch Called before each transaction, and may throw to stop.
   */
  async delete(seenAt: number | undefined, knownRevision: number, onBatch = () => {}): Promise<boolean> {
    let isUnchanged = true;
    const send = async (selected: readonly Selected[]) => {
      const compare = seenAt === undefined ? [] : notWrittenAfter(selected, seenAt);
      const success = selected.map((one) => ({ request_delete_range: rangeOf(one) }));
      const { header, succeeded, responses } = await call(txn, { compare, success });
      const count = responses.reduce((sum, one) => sum + Number(one.response_delete_range!.deleted), 0);

      // A browser sends a request again if its connection closes, and only the first one deletes keys.
      if (count === 0 && (await this.#findSentBatch())) return;

      this.#sentAfter = undefined;
      isUnchanged = succeeded;
      if (succeeded) this.#finishBatch(Number(header!.revision), count);
    };

    while (isUnchanged && this.#batches.length > 0) {
      onBatch();
      this.#sentAfter ??= Math.max(knownRevision, this.deletions.at(-1)?.revision ?? 0);
      await writeAndVerify(
        () => send(this.#batches[0]!),
        () => this.#findSentBatch(),
      );
    }
    return isUnchanged;
  }

  #finishBatch(revision: number, count: number): void {
    const selected = this.#batches.shift()!;
    this.#sentAfter = undefined;
    if (count === 0) return;

    this.deletions.push({ selected, revision, count });
    rememberDeletion(this.deletions.map((deletion) => deletion.revision));
  }

  /** Finishes the unanswered batch if the history shows that it was applied. Returns whether it does. */
  async #findSentBatch(): Promise<boolean> {
    if (this.#sentAfter === undefined) return false;

    const found = await findDeletion({ selected: this.#batches[0]!, revision: this.#sentAfter });
    if (found) this.#finishBatch(found.revision, found.count);
    return found !== undefined;
  }
}

/** Returns the first deletion after `revision` that has left none of the selected keys. */
async function findDeletion({ selected, revision }: PastKeys): Promise<Deletion | undefined> {
  // After this linearizable read, the member's history has every acknowledged write.
  const now = await countKeys(selected);

  // A watch that starts in the future gets no progress response, and would never end.
  if (now.revision <= revision) return undefined;

  const revisions = new Set<number>();
  for await (const events of deletionsAfter({ selected, revision })) {
    for (const { modRevision } of events) revisions.add(modRevision);
  }

  for (const candidate of [...revisions].sort((a, b) => a - b)) {
    const after = await countKeys(selected, candidate);
    if (after.count > 0) continue;

    const { count } = await countKeys(selected, candidate - 1);
    if (count > 0) return { selected, revision: candidate, count };
  }
  return undefined;
}
