/**
 * Sends the response of a write whose previous values were too large to keep. They are read from the revision
 * before the write.
 */

import { asPrevKvs, type ResponseChunk } from "../../../codec/delete-range.ts";
import { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { emptyRangeRequest } from "../../../codec/range.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import { defaultBatches } from "../../../state/mvcc/read/range.ts";
import type { GrpcCall, ResponseSource } from "../../../transport/grpc.ts";
import type { ServerView } from "../server-view.ts";

/** Narrows the type of the chunks of a response that has all its rows. */
export function withoutOmittedRows(steps: Steps<ResponseChunk[]>): Steps<Uint8Array[]> {
  return steps as Steps<Uint8Array[]>;
}

/** Call this directly after the write was applied, before a compaction can follow it. */
export function respondWithOmittedRows(
  server: ServerView,
  call: GrpcCall,
  steps: Steps<ResponseChunk[]>,
): void {
  const { store } = server;
  const revision = (store.revision - 1) as Revision;
  const pin = store.pins.retain(revision);
  const release = () => store.pins.release(pin);

  function* read(chunks: readonly ResponseChunk[]): Generator<Uint8Array | undefined, void, undefined> {
    for (const chunk of chunks) {
      if (chunk instanceof Uint8Array) {
        yield chunk;
        continue;
      }

      const request = { ...emptyRangeRequest(), key: chunk.key, rangeEnd: chunk.rangeEnd, revision };
      for (const batch of server.store.repeatRange(request, defaultBatches, pin)) {
        yield batch && asPrevKvs(batch.bytes);
      }
    }
  }

  function* respond(): Steps<void> {
    const chunks = yield* steps;
    if (call.respondInBatches !== undefined) {
      const bytes = chunks.reduce((sum, { length }) => sum + length, 0);
      const source: ResponseSource = { read: () => read(chunks), release };
      call.respondInBatches(bytes, () => source);
      return;
    }

    const parts: Uint8Array[] = [];
    for (const part of read(chunks)) {
      if (part !== undefined) parts.push(part);
      yield;
    }
    release();
    call.respondParts(parts);
  }

  const failed = ({ code, message }: EtcdError) => {
    release();
    call.fail(new EtcdError(code, `${message}; the request was applied, but its response is unavailable`));
  };
  call.onCancel(release);
  server.runSteps(
    respond(),
    () => {},
    failed,
    () => call.cancelled,
  );
}
