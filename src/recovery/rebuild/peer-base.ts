/** A peer's database as a base. send-base.ts is the peer's side. */

import { isNewer, type LogPosition } from "../../codec/raftpb/entry.ts";
import type { Message } from "../../codec/raftpb/message.ts";
import { sleep } from "../../lib/sleep.ts";
import type { Listening } from "../../replication/raft/auto/auto-bootstrap.ts";
import {
  AutoUnsupportedError,
  afterCheckMs,
  type BaseRefusal,
  type BootstrapStatus,
  isSilent,
  joinedPeers,
  type PolledPeer,
  PollPacer,
  pollPeers,
} from "../../replication/raft/auto/protocol.ts";
import { type PeerView, viewOf } from "../../replication/raft/auto/resolve-identity.ts";
import { ShutdownRequestedError } from "../../replication/raft/auto/validate-local-state.ts";
import { compareEntries, decodeDigest, readDigests } from "../../replication/raft/base/entry-digests.ts";
import type { IncomingSnapshot } from "../../replication/raft/snapshot/receive-snapshot.ts";
import { importSnapshot } from "../../state/snapshot/next-store.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import {
  type BaseSource,
  type Staging,
  UnfitBaseError,
  UnsentBaseError,
  type WantedBase,
} from "./base-source.ts";

const pollIntervalMs = 200;
/** Also how long a member waits for peers that start together with it, or have yet to notice its stop. */
const requestTimeoutMs = 5_000;

export interface PeerBaseOptions
  extends Pick<Listening, "flags" | "client" | "listener" | "clock" | "logger" | "isStopped"> {
  readonly createNonce: () => string;
}

export interface PeerBases {
  readonly sources: readonly BaseSource[];
  readonly view: PeerView;
}

/**
 * Waits for the peers, and returns a source for each other member of `--initial-cluster`. That may be out of
 * date, so the members that have dialed this one follow.
 * @param walEnd Unless a running peer has this entry, the peers are told to wait for the repair. One that
 * went on alone would overwrite writes that it has acknowledged and lost.
 */
export async function peerBases(options: PeerBaseOptions, walEnd: LogPosition): Promise<PeerBases> {
  options.listener.announceRepair(true);
  const peers = await awaitPeers(options);
  options.listener.announceRepair(joinedPeers(peers).every(({ status }) => isNewer(walEnd, status.last)));

  const listedUrls = new Set(peers.flatMap(({ urls }) => urls));
  const callers = options.listener.callers().filter((url) => !listedUrls.has(url));

  const sources = [...peers, ...callers.map((url) => ({ name: url, urls: [url] }))].map(
    ({ name, urls }): BaseSource => ({
      name: `the database of ${name}`,
      isPeer: true,
      fetch: (wanted, staging) => fetchFrom(urls, options, wanted, staging),
    }),
  );
  return { sources, view: viewOf(peers, options.flags.name) };
}

/** A peer that checks its database will respond, however long that takes. */
async function awaitPeers(options: PeerBaseOptions): Promise<PolledPeer[]> {
  const { flags, client, listener, clock, logger, isStopped } = options;
  const pacer = new PollPacer(clock, logger);
  let endMs = clock.monotonicMs() + requestTimeoutMs;

  while (!isStopped()) {
    const peers = await pollPeers(flags, client);
    const knowsPeer = peers.length > 0 || listener.callers().length > 0;
    if (knowsPeer && !peers.some(isSilent)) return peers;

    const checking = peers.filter(({ isChecking }) => isChecking).map(({ name }) => name);
    if (checking.length > 0) {
      endMs = clock.monotonicMs() + afterCheckMs;
      await pacer.wait("waiting for peers that check their databases", { checking });
    } else {
      if (clock.monotonicMs() >= endMs) return peers;
      await sleep(clock, pollIntervalMs);
    }
  }
  throw new ShutdownRequestedError();
}

/** Repeats the request until the base arrives, because the peer's check of its data can take minutes. */
async function fetchFrom(
  urls: readonly string[],
  { client, listener, clock, isStopped, createNonce }: PeerBaseOptions,
  wanted: WantedBase,
  staging: Staging,
): Promise<Backend> {
  const { memberId, clusterId } = wanted.wal;
  await client.status(urls, memberId, requestTimeoutMs).then(requireDatabase, (error: unknown) => {
    // A running member reports a status only with `auto`.
    if (!(error instanceof AutoUnsupportedError)) throw error;
  });

  const request = { memberId, clusterId, indexMin: wanted.indexMin, nonce: createNonce() };

  let imported: Promise<Backend> | undefined;
  let isSettled = false;
  const endTransfer = listener.expectBase(request.nonce, async (incoming) => {
    imported ??= importBase(incoming, wanted, staging).finally(() => (isSettled = true));
    await imported;
  });

  // A peer refuses until it has noticed the end of this member's connections.
  const retryEndMs = clock.monotonicMs() + requestTimeoutMs;
  let wasAccepted = false;
  const isFinal = ({ isUnfit }: BaseRefusal) => isUnfit || wasAccepted || clock.monotonicMs() >= retryEndMs;

  try {
    while (!isSettled && !isStopped()) {
      const refusal = imported ? undefined : await client.requestBase(urls, request, requestTimeoutMs);
      if (refusal !== undefined && imported === undefined && isFinal(refusal))
        throw errorOf(refusal, wasAccepted);

      wasAccepted ||= refusal === undefined;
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

function errorOf({ reason, isUnfit }: BaseRefusal, wasAccepted: boolean): Error {
  if (isUnfit) return new UnfitBaseError(reason);
  return wasAccepted ? new UnsentBaseError(reason) : new Error(reason);
}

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
