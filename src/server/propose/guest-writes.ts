/**
 * Determines the outcome of a write that a guest of an embedded store has sent to an earlier run of the
 * member. embed/sharing/DESIGN.md has the rule, and why it is sound.
 */
import { encodeDeleteRangeResponse, estimateDeleteRangeSize } from "../../codec/delete-range.ts";
import type { HeaderFields } from "../../codec/header.ts";
import type { DeleteRangeResponse, PutResponse, TxnResponse } from "../../codec/kv.ts";
import { encodePutResponse, putResponseSize } from "../../codec/put.ts";
import { encodeTxnResponse, hasOmittedRows, txnResponseSize } from "../../codec/txn-response.ts";
import type { Done } from "../../state/apply/proposal.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";

const keptBytesMax = 2 * 1024 * 1024;
/** What a kept response costs in addition to its bytes. */
const overheadBytes = 200;

export interface OutcomeQuery {
  /** The `run` of the member that the write was sent to. */
  readonly run: number;
  /** @see GrpcCall.guestWriteId */
  readonly id: number;
  /** That member had reached this revision before it applied the write. */
  readonly revision: number;
}

/** The encoded response, or "no effect" for a write that has changed nothing, and never will. */
export type WriteOutcome = Uint8Array | "no effect" | "unknown";

export class GuestWrites {
  /** A random number that identifies this run of the member. */
  readonly run: number;
  /** The IDs of this run's open writes that have not reached apply. The holder adds them. */
  readonly unapplied = new Set<number>();
  readonly #storedRevision: number;
  readonly #header: () => HeaderFields;
  readonly #sealListeners = new Set<() => void>();
  /** The replayed writes that may have changed a key. Far smaller than the entries that a start loads. */
  readonly #effective = new Set<number>();
  /** The responses to the last writes that were replayed. */
  readonly #responses = new Map<number, Uint8Array>();
  /** Unlike a new iterator, it does not pass all deleted entries again. */
  readonly #oldest = this.#responses.entries();
  #keptBytes = 0;

  /** `storedRevision` is that of the database, before any entry is replayed. */
  constructor(run: number, storedRevision: number, header: () => HeaderFields) {
    this.run = run;
    this.#storedRevision = storedRevision;
    this.#header = header;
  }

  /** Calls `listener` before each write to the database, after which no start replays the applied entries. */
  watchSeals(listener: () => void): void {
    this.#sealListeners.add(listener);
  }

  sealed(): void {
    for (const listener of this.#sealListeners) listener();
  }

  /** @see ApplyContext.onReplay. Without its result, the outcome of the write stays unknown. */
  replaying(id: number, kind: ProposedRequest["kind"]): Done {
    const revisionBefore = this.#header().revision;
    this.#effective.add(id);
    this.unapplied.delete(id);

    return (error, result) => {
      const header = this.#header();
      if (header.revision === revisionBefore) this.#effective.delete(id);
      if (error) return;

      // A write without an effect could be sent again, but it would then follow the guest's later writes.
      const response = encodeIfSmall(kind, header, result);
      if (response) this.#keep(id, response);
    };
  }

  /** The member must have applied all entries that its WAL had at the start. */
  outcomeOf({ run, id, revision }: OutcomeQuery): WriteOutcome {
    // A connection can end while its member continues, and may still apply the write.
    if (run === this.run) return "unknown";

    const response = this.#responses.get(id);
    if (response) return response;

    const mayBeStored = this.#storedRevision > revision;
    return mayBeStored || this.#effective.has(id) ? "unknown" : "no effect";
  }

  #keep(id: number, response: Uint8Array): void {
    this.#responses.set(id, response);
    this.#keptBytes += response.length + overheadBytes;

    while (this.#keptBytes > keptBytesMax && this.#responses.size > 1) {
      const [oldestId, { length }] = this.#oldest.next().value!;
      this.#responses.delete(oldestId);
      this.#keptBytes -= length + overheadBytes;
    }
  }
}

/** Returns undefined for a response that cannot be kept, and for any other kind of request. */
function encodeIfSmall(kind: unknown, header: HeaderFields, result: unknown): Uint8Array | undefined {
  if (kind === requestKinds.put) {
    const response = result as PutResponse;
    const fits = putResponseSize(header, response) <= keptBytesMax;
    return fits ? encodePutResponse(header, response) : undefined;
  }

  if (kind === requestKinds.txn) {
    const response = result as TxnResponse;
    const fits = !hasOmittedRows(response) && txnResponseSize(header, response) <= keptBytesMax;
    return fits ? encodeTxnResponse(header, response) : undefined;
  }

  if (kind === requestKinds.deleteRange) {
    const response = result as DeleteRangeResponse;
    const fits = response.omittedPrevKvs === undefined && estimateDeleteRangeSize(response) <= keptBytesMax;
    return fits ? encodeDeleteRangeResponse(header, response) : undefined;
  }
  return undefined;
}
