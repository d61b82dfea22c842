/**
 * Encodes the responses of a large transaction while it runs. As objects, they would take several times the
 * memory, and their encoding would need more on top.
 */

import type { Steps } from "../lib/steps.ts";
import { ChunkWriter } from "./chunk-writer.ts";
import type { EncodedRange, OmittedRows, ResponseOp, TxnResponse } from "./kv.ts";
import { writeResponsesChunks } from "./txn-response.ts";

/** The responses that are held as objects. Four times the default of `max-txn-ops`. */
const heldOpsMax = 512;

export const emptyRange: EncodedRange = { batches: [], rows: 0, bytes: 0, count: 0, more: false };

const rangeOutline: ResponseOp = { kind: "range", range: emptyRange, revision: 0 };
const putOutline: ResponseOp = { kind: "put", put: { prevKv: undefined }, revision: 0 };
const noRows: readonly never[] = [];

export class TxnDraft {
  readonly #responses: ResponseOp[] = [];
  #chunks: ChunkWriter<OmittedRows> | undefined;
  #encodedCount = 0;
  #heldOps = 0;

  get length(): number {
    return this.#responses.length;
  }

  /** Whether the caller should run `encode`. */
  get isFull(): boolean {
    return this.#heldOps >= heldOpsMax;
  }

  add(op: ResponseOp): void {
    this.#responses.push(op);
    this.#heldOps += heldOpsOf(op);
  }

  *encode(): Steps<void> {
    const responses = this.#responses;
    this.#chunks ??= new ChunkWriter();
    yield* writeResponsesChunks(this.#chunks, responses, this.#encodedCount);

    for (let at = this.#encodedCount; at < responses.length; at++) responses[at] = outlineOf(responses[at]!);
    this.#encodedCount = responses.length;
    this.#heldOps = 0;
  }

  toResponse(succeeded: boolean, revision: number): TxnResponse {
    const response = { succeeded, responses: this.#responses, revision };
    if (this.#chunks === undefined) return response;

    return { ...response, encoded: { count: this.#encodedCount, chunks: this.#chunks.buffers } };
  }
}

/** Counts `op`, and the responses in it that are not encoded. */
function heldOpsOf(op: ResponseOp): number {
  if (op.kind !== "txn") return 1;

  const { responses, encoded } = op.txn;
  let count = 1;
  for (let at = encoded?.count ?? 0; at < responses.length; at++) count += heldOpsOf(responses[at]!);
  return count;
}

/** @see EncodedResponses */
function outlineOf(op: ResponseOp): ResponseOp {
  switch (op.kind) {
    case "range":
      return rangeOutline;
    case "put":
      return putOutline;
    case "deleteRange":
      return {
        kind: op.kind,
        deleteRange: { deleted: op.deleteRange.deleted, prevKvs: noRows },
        revision: 0,
      };
    case "txn": {
      const { succeeded, responses, encoded } = op.txn;
      const outlines = responses.map((each, at) => (at < (encoded?.count ?? 0) ? each : outlineOf(each)));
      return { kind: op.kind, txn: { succeeded, responses: outlines, revision: 0 } };
    }
  }
}
