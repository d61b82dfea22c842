/** A peer's database as a base. send-base.ts is the peer's side. */

import type { Message } from "../../codec/raftpb/message.ts";
import { sleep } from "../../lib/sleep.ts";
import type { Listening } from "../../replication/raft/auto/auto-bootstrap.ts";
import type { BaseRefusal, BootstrapStatus } from "../../replication/raft/auto/protocol.ts";
import { ShutdownRequestedError } from "../../replication/raft/auto/validate-local-state.ts";
import { compareEntries, decodeDigest, readDigests } from "../../replication/raft/base/entry-digests.ts";
import type { IncomingSnapshot } from "../../replication/raft/snapshot/receive-snapshot.ts";
import { importSnapshot } from "../../state/snapshot/next-store.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { type BaseSource, type Staging, UnfitBaseError, type WantedBase } from "./base-source.ts";

const pollIntervalMs = 200;
const requestTimeoutMs = 5_000;

export interface PeerBaseOptions
  extends Pick<Listening, "flags" | "client" | "listener" | "clock" | "isStopped"> {
  readonly createNonce: () => string;
}

/** Returns a source for each other member of `--initial-cluster`. */
export function peerBases(options: PeerBaseOptions): BaseSource[] {
  const { urlsByName, name: ownName } = options.flags;
  return [...urlsByName]
    .filter(([name]) => name !== ownName)
    .map(([name, urls]) => ({
      name: `the database of ${name}`,
      fetch: (wanted, staging) => fetchFrom(urls, options, wanted, staging),
    }));
}

/** Repeats the request until the base arrives, because the peer's check of its data can take minutes. */
async function fetchFrom(
  urls: readonly string[],
  { client, listener, clock, isStopped, createNonce }: PeerBaseOptions,
  wanted: WantedBase,
  staging: Staging,
): Promise<Backend> {
  const { memberId, clusterId } = wanted.wal;
  requireDatabase(await client.status(urls, memberId, requestTimeoutMs));

  const request = { memberId, clusterId, indexMin: wanted.indexMin, nonce: createNonce() };

  let imported: Promise<Backend> | undefined;
  let isSettled = false;
  const endTransfer = listener.expectBase(request.nonce, async (incoming) => {
    imported ??= importBase(incoming, wanted, staging).finally(() => (isSettled = true));
    await imported;
  });

  try {
    while (!isSettled && !isStopped()) {
      const refusal = imported ? undefined : await client.requestBase(urls, request, requestTimeoutMs);
      if (refusal !== undefined && imported === undefined) throw errorOf(refusal);
      await sleep(clock, pollIntervalMs);
    }
  } catch (error) {
    // The request can time out behind the transfer.
    if (imported === undefined) throw error;
    await imported;
  } finally {
    endTransfer();
  }

  if (imported === undefined) throw new ShutdownRequestedError();
  return imported;
}

/** A peer with a claim has a database, and is about to start. @throws UnfitBaseError */
function requireDatabase(status: BootstrapStatus): void {
  if (status.kind === "unjoined" && status.claim === undefined)
    throw new UnfitBaseError("it has no usable database");
}

const errorOf = ({ reason, isUnfit }: BaseRefusal): Error =>
  isUnfit ? new UnfitBaseError(reason) : new Error(reason);

async function importBase(
  { message, open }: IncomingSnapshot,
  wanted: WantedBase,
  staging: Staging,
): Promise<Backend> {
  await checkHistory(message, wanted);

  const file = await open();
  try {
    const backend = await staging.createBackend();
    await importSnapshot(file, backend, message.snapshot!).catch(async (error: unknown) => {
      await backend.close();
      throw error;
    });
    return backend;
  } finally {
    await file.close();
  }
}

/**
 * Another leader may have replaced entries that were not committed. Any other difference means that one side
 * was rolled back or restored.
 * @throws UnfitBaseError
 */
async function checkHistory({ entries, snapshot }: Message, { files, wal }: WantedBase): Promise<void> {
  const { index, term } = snapshot!.metadata;
  const digests = [...entries.map(decodeDigest), { index, term, checksum: undefined }];
  const own = await readDigests(files, digests[0]!.index, index);

  for (const digest of digests) {
    const result = compareEntries(own.get(digest.index), digest);
    const contradictsCommitted = result === "other term" && digest.index <= wal.commit;
    if (result === "other request" || contradictsCommitted)
      throw new UnfitBaseError(`it has another history: entry ${digest.index} differs`);
  }
}
