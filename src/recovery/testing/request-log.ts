/** Builds the entries of a WAL from requests. */
import { type MessageInit, type MessageName, toBinary } from "../../codec/messages.ts";
import { encodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { WalFiles } from "../../storage/wal/salvage.ts";
import { logDir, SmallLog, snapshotAt } from "../../storage/wal/testing/small-log.ts";

export interface Request {
  readonly field: number;
  readonly bytes: Uint8Array;
  readonly caller?: { readonly username: string; readonly authRevision: number };
}

export function request<Name extends MessageName>(
  kind: keyof typeof requestKinds,
  schema: Name,
  init: MessageInit<Name>,
): Request {
  return { field: requestKinds[kind].field, bytes: toBinary(schema, init) };
}

export function putOf(key: string, value: string, more: MessageInit<"PutRequest"> = {}): Request {
  return request("put", "PutRequest", { key: encodeUtf8(key), value: encodeUtf8(value), ...more });
}

/** A put on the condition that the key has `modRevision`, as Kubernetes sends it. */
export function updateOf(key: string, value: string, modRevision: number): Request {
  const put = { key: encodeUtf8(key), value: encodeUtf8(value) };
  return request("txn", "TxnRequest", {
    compare: [{ key: put.key, target: 2, targetUnion: { case: "modRevision", value: BigInt(modRevision) } }],
    success: [{ request: { case: "requestPut", value: put } }],
  });
}

export function entriesOf(requests: readonly Request[], firstIndex: number, term = 1): Entry[] {
  return requests.map(({ field, bytes, caller = { username: "", authRevision: 0 } }, at) => ({
    type: EntryType.normal,
    term: term as Term,
    index: (firstIndex + at) as RaftIndex,
    data: encodeRaftRequest({ id: 0n, ...caller }, field, bytes),
  }));
}

/** Saves each batch in turn. A batch may overwrite earlier entries, or follow a gap. */
export async function walWith(...batches: (readonly Entry[])[]): Promise<WalFiles> {
  const log = new SmallLog();
  await log.open(0, { segmentBytes: 64 * 1024 });

  let lastIndex = 0;
  for (const entries of batches) {
    const { index, term } = entries[0]!;
    if (index > lastIndex + 1) await log.save({ snapshot: snapshotAt(index - 1, term) });
    await log.save({ entries: [...entries] });
    lastIndex = entries.at(-1)!.index;
  }
  await log.close();
  return { disk: log.disk, dir: logDir, clock: systemClock };
}
