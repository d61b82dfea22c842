/** Streams a snapshot of the running store as an etcd database file followed by its SHA-256. */
import { createHash } from "node:crypto";
import { abortable } from "../../lib/aborted.ts";
import { type DiskSteps, isPause } from "../../lib/steps.ts";
import type { DatabaseSnapshot } from "../../state/snapshot/database-snapshot.ts";
import type { BackedUpServer } from "./dependencies.ts";

/** Bytes produced per batch. */
const batchBytes = 1024 * 1024;
const hashBytes = 32;

export const contentBytes = ({ totalBytes }: DatabaseSnapshot): number => totalBytes + hashBytes;

/** Throws the signal's reason if the server aborts the snapshot. */
export async function* snapshotContent(
  server: Pick<BackedUpServer, "runSteps">,
  snapshot: DatabaseSnapshot,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  const hash = createHash("sha256");
  for (;;) {
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array[]>();
    server.runSteps(nextBatch(snapshot), resolve, reject, () => signal.aborted);
    // Cancelled steps call neither callback.
    const batch = await abortable(promise, signal);
    if (batch.length === 0) break;
    for (const chunk of batch) {
      hash.update(chunk);
      yield chunk;
    }
  }
  yield hash.digest();
}

/** Returns an empty array at the end. */
function* nextBatch({ chunks }: DatabaseSnapshot): DiskSteps<Uint8Array[]> {
  const batch: Uint8Array[] = [];
  for (let bytes = 0; bytes < batchBytes;) {
    const { done, value: chunk } = chunks.next();
    if (done) break;
    if (isPause(chunk)) {
      yield chunk;
      continue;
    }
    batch.push(chunk);
    bytes += chunk.length;
    yield undefined;
  }
  return batch;
}
