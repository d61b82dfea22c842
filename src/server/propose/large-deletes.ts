/**
 * Rejects a deletion whose tombstones the disk cannot take, because it would block the compaction that frees
 * the space. This happens only if other files, or the writes of a leader with a larger disk, have used the
 * space that the backend keeps for deletions.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { DeleteRangeRequest } from "../../codec/kv.ts";
import { emptyRangeRequest } from "../../codec/range.ts";
import type { DiskSpaceMonitor } from "../../state/persistence/disk-space-monitor.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import { headroomBytesMin } from "../../storage/backend/backend.ts";
import type { Proposer } from "./proposer.ts";

/** Left for the WAL and for the compaction. */
const keptBytes = 384 * 1024;

/**
 * Whether a request needs `proposeDeletion`. One without permission does not, because the error would reveal
 * the number of keys.
 */
export function mayDeleteTooMuch(proposed: ProposedRequest, machine: StateMachine): boolean {
  const { spareBytes } = machine.storage.backend.sizes();
  if (spareBytes === undefined) return false;

  const isRisky = ({ rangeEnd }: DeleteRangeRequest) => spareBytes < 0 || rangeEnd.length > 0;
  const hasRiskyDelete = proposed.kind.deletes?.(proposed.request).some(isRisky) === true;
  return hasRiskyDelete && machine.isPermitted(proposed);
}

/** Proposes a deletion unless it is known not to fit. Never rejects. */
export async function proposeDeletion<Request, Result>(
  request: ProposedRequest<Request, Result>,
  done: ProposalDone<Result>,
  proposer: Proposer,
  machine: StateMachine,
  diskSpace: DiskSpaceMonitor,
): Promise<void> {
  const error = await checkDeletion(request, machine, diskSpace).catch(() => undefined);
  if (error) done(error);
  else proposer.propose(request, done);
}

/**
 * Resolves with the error for the client, if the request's keys cannot be deleted at once. Rejects if they
 * cannot be counted.
 */
async function checkDeletion(
  { kind, request }: ProposedRequest,
  { storage: { backend, store }, scheduler }: StateMachine,
  diskSpace: DiskSpaceMonitor,
): Promise<EtcdError | undefined> {
  await diskSpace.measure();
  const bytesToDeleteAll = (backend.sizes().deletionBytes ?? 0) + headroomBytesMin;
  if (diskSpace.freeBytes.store + diskSpace.releasableBytes > bytesToDeleteAll) return undefined;

  await backend.sync();
  const { spareBytes = 0, deletionBytes = 0 } = backend.sizes();
  if (store.keyCount === undefined || deletionBytes === 0) return undefined;

  // The writer releases as much of the reserve as the deletion needs.
  const surplusBytes = spareBytes + diskSpace.releasableBytes;
  if (surplusBytes >= 0) return undefined;

  const freeBytes = surplusBytes + deletionBytes + headroomBytesMin - keptBytes - store.overlayBytes;
  const keysMax = Math.max(0, Math.floor((store.keyCount * freeBytes) / deletionBytes));

  let keys = 0;
  for (const { key, rangeEnd } of kind.deletes!(request)) {
    const countRequest = { ...emptyRangeRequest(), key, rangeEnd, countOnly: true };
    const { count } = await scheduler.toPromise(store.range(countRequest));
    keys += count;
  }
  if (keys <= keysMax) return undefined;

  // After ResourceExhausted, the circuit breaker of npm's etcd3 would also fail the smaller deletions that
  // this error asks for.
  return new EtcdError(
    GrpcCode.failedPrecondition,
    `etclite: the disk is too full to delete ${keys} keys at once; it has space for ${keysMax}; compact or free disk space for more`,
  );
}
