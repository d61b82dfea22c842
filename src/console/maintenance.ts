/** The maintenance operations of the cluster view. The server authorizes each call. */

import * as kv from "../client/methods/kv.ts";
import { alarm, snapshot } from "../client/methods/maintenance.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import type { AlarmMember, Member, SnapshotResponse } from "../codec/gen/plain.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../codec/gen/services.ts";
import { fromBinaryKey } from "../lib/binary-key.ts";
import { humanBytes } from "../lib/human-bytes.ts";
import { call, connection, explained, pending, requiresLogin } from "./api.ts";
import { type ClusterState, readState } from "./cluster.ts";
import type { Running } from "./dom.ts";
import { errorText } from "./error-text.ts";
import { admin } from "./extensions.ts";

/** A member has no name until it has started once. */
export const memberName = ({ name, ID }: Member): string => name || ID.toString(16);

/** Chunks are merged into blobs of this size, which the browser can move out of memory. */
const blobBytes = 8 * 1024 * 1024;

/**
 * Reads a snapshot of the member that serves the page: the database file and its SHA-256, as
 * `etcdctl snapshot save` writes them. Rejects if the stream is incomplete.
 */
export async function readSnapshot(running: Running): Promise<Blob> {
  const signal = pending(running.signal);
  try {
    return await toBlob(await connection().space.rpc.serverStream(snapshot, {}, { signal }), running);
  } catch (error) {
    throw explained(error, signal);
  }
}

async function toBlob(responses: AsyncIterable<SnapshotResponse>, { report }: Running): Promise<Blob> {
  const blobs: Blob[] = [];
  let chunks: BlobPart[] = [];
  let received = 0;
  for await (const { blob, remaining_bytes } of responses) {
    chunks.push(blob as Uint8Array<ArrayBuffer>);
    received += blob.length;
    if (received < (blobs.length + 1) * blobBytes) continue;
    blobs.push(new Blob(chunks));
    chunks = [];
    report(`Received ${humanBytes(received)} of ${humanBytes(received + Number(remaining_bytes))}…`);
  }
  return new Blob([...blobs, ...chunks]);
}

/**
 * Discards the history before `revision`, and resolves when the member that serves the page has freed its
 * pages.
 */
export async function compact(revision: bigint): Promise<void> {
  await call(kv.compact, { revision, physical: true });
}

/**
 * Defragments `members` one at a time. A failure on one member does not stop the remaining members.
 * @throws Error that names each member that failed, or the server's error if the caller lacks the permission.
 */
export async function defragment(members: readonly Member[], { signal, report }: Running): Promise<void> {
  const failures: string[] = [];
  for (const [at, member] of members.entries()) {
    signal.throwIfAborted();
    report(`Defragmenting ${memberName(member)} (${at + 1} of ${members.length})…`);
    try {
      await call(admin.defragmentMember, { memberID: member.ID }, { isLocal: true });
    } catch (error) {
      if (hasReason(error, "permissionDenied") || requiresLogin(error)) throw error;
      failures.push(`${memberName(member)} was not defragmented: ${errorText(error)}`);
    }
  }
  if (failures.length > 0) throw new Error(failures.join("\n"));
}

/** The members that have a database: all except those that were added and have never started. */
export const startedMembers = (state: ClusterState | undefined): Member[] =>
  (state?.members ?? [])
    .map(({ member }) => member)
    .filter(({ name }) => name)
    .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));

export const disarm = (raised: AlarmMember) =>
  call(alarm, { action: AlarmRequest_AlarmAction.DEACTIVATE, ...raised });

/**
 * The remedy for NOSPACE: compacts at the current revision, defragments every member and disarms the alarms.
 * @throws Error if a step fails or a database is still at its quota. The alarms then stay raised.
 */
export async function reclaimSpace(running: Running): Promise<void> {
  running.report("Compacting…");
  const { header } = await call(kv.range, { key: fromBinaryKey("\0"), count_only: true });
  await compact(header!.revision).catch((error: unknown) => {
    if (!hasReason(error, "compacted")) throw error;
  });
  await defragment(startedMembers(await readState(false)), running);
  const { members, alarms } = await readState(false);
  for (const { member, status } of members) {
    const [size, quota] = [Number(status?.dbSize ?? 0), Number(status?.dbSizeQuota ?? 0)];
    if (quota <= 0 || size < quota) continue;
    throw new Error(
      `The database of ${memberName(member)} still has ${humanBytes(size)}, and its quota is ${humanBytes(quota)}. ` +
        "Delete keys and try again, or raise --quota-backend-bytes. The alarm was not disarmed.",
    );
  }
  running.signal.throwIfAborted();
  running.report("Disarming…");
  for (const raised of alarms) if (raised.alarm === AlarmType.NOSPACE) await disarm(raised);
}
