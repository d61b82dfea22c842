/** The maintenance operations of the cluster view. The server authorizes each call. */
import { ApiError, call, type RangeResponse, stream } from "./api.ts";
import { bytesOf, fromBase64, humanBytes, toBase64 } from "./bytes.ts";
import type { ClusterState, Member } from "./cluster.ts";
import { messageOf, type Running } from "./dom.ts";

export const hexId = (id: string): string => BigInt(id).toString(16);

/** A member has no name until it has started once. */
export const memberName = ({ name, ID }: Member): string => name || hexId(ID);

/** Chunks are merged into blobs of this size, which the browser can move out of memory. */
const blobBytes = 8 * 1024 * 1024;

/**
 * Reads a snapshot of the member that serves the page: the database file and its SHA-256, as `etcdctl snapshot save`
 * writes them. Rejects if the stream is incomplete.
 */
export async function readSnapshot({ signal, report }: Running): Promise<Blob> {
  const blobs: Blob[] = [];
  let chunks: BlobPart[] = [];
  let received = 0;
  type Response = { blob?: string; remainingBytes?: string };
  for await (const { blob, remainingBytes = "0" } of stream<Response>("Maintenance/Snapshot", [{}], signal)) {
    const chunk = bytesOf(fromBase64(blob));
    chunks.push(chunk);
    received += chunk.length;
    if (received < (blobs.length + 1) * blobBytes) continue;
    blobs.push(new Blob(chunks));
    chunks = [];
    report(`Received ${humanBytes(received)} of ${humanBytes(received + Number(remainingBytes))}…`);
  }
  return new Blob([...blobs, ...chunks]);
}

/** Discards the history before `revision`, and resolves when the member that serves the page has freed its pages. */
export async function compact(revision: string): Promise<void> {
  await call("KV/Compact", { revision, physical: true });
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
      await call("etclitepb.Explore/DefragmentMember", { memberID: member.ID }, { isLocal: true });
    } catch (error) {
      if (error instanceof ApiError && (error.code === "permission_denied" || error.requiresLogin))
        throw error;
      failures.push(`${memberName(member)} was not defragmented: ${messageOf(error)}`);
    }
  }
  if (failures.length > 0) throw new Error(failures.join("\n"));
}

/** The members that have a database: all except those that were added and have never started. */
export const startedMembers = ({ members = [] }: ClusterState): Member[] =>
  members
    .map(({ member }) => member)
    .filter(({ name }) => name)
    .sort((a, b) => a.name!.localeCompare(b.name!, "en", { numeric: true }));

const readState = () => call<ClusterState>("etclitepb.Explore/ClusterState", {}, { isLocal: true });

/**
 * The remedy for NOSPACE: compacts at the current revision, defragments every member and disarms the alarms.
 * @throws Error if a step fails or a database is still at its quota. The alarms then stay raised.
 */
export async function reclaimSpace(running: Running): Promise<void> {
  running.report("Compacting…");
  const { header } = await call<RangeResponse>("KV/Range", { key: toBase64("\0"), countOnly: true });
  await compact(header?.revision ?? "0").catch((error: unknown) => {
    if (!(error instanceof ApiError && error.isCompacted)) throw error;
  });
  await defragment(startedMembers(await readState()), running);
  const { members = [], alarms = [] } = await readState();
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
  for (const alarm of alarms) {
    if (alarm.alarm === "NOSPACE") await call("Maintenance/Alarm", { action: "DEACTIVATE", ...alarm });
  }
}
