/**
 * Builds an intact database for a single member from its WAL and from what is left of its corrupt database.
 */

import type { PutRequest } from "../../codec/kv.ts";
import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { shrinkBackend } from "../../datadir/create-backend.ts";
import type { Clock } from "../../lib/clock.ts";
import { type LeaseId, noLease, type Revision } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { finish } from "../../lib/steps.ts";
import { iterateYielding } from "../../lib/yielding-queue.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { AuthState, authBuckets } from "../../state/auth/auth-state.ts";
import { Lessor, leaseBucket } from "../../state/lease/lessor.ts";
import { tombstone } from "../../state/mvcc/overlay/memtable.ts";
import { keyCountBucket } from "../../state/mvcc/read/key-count.ts";
import { MvccStore } from "../../state/mvcc/store.ts";
import { retiredBucket } from "../../state/mvcc/write/retired-lists.ts";
import { timesBucket } from "../../state/persistence/revision-times.ts";
import { alarmBucket } from "../../state/requests/alarm/alarms.ts";
import { kindOf } from "../../state/requests/all-kinds.ts";
import { put } from "../../state/requests/kv/put.ts";
import { everyOp, txn } from "../../state/requests/kv/txn.ts";
import { plainBuckets } from "../../state/snapshot/etcd-buckets.ts";
import type { Backend, KeyMetadata, MetaChange, Version } from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import type { HistoryGap, Salvage, Salvaged } from "../../storage/backend/sqlite/check/salvage.ts";
import { sealBucket } from "../../storage/backend/sqlite/format/seal.ts";
import { scanEntries, type WalFiles } from "../../storage/wal/salvage.ts";
import type { AuthVersion, Losses, LostWrites, OldState } from "../report.ts";
import { identifyPuts } from "./identify-puts.ts";
import { overriding } from "./overriding.ts";

/** The TTL of a lease whose row is lost. Its owner has this long to renew it. */
export const recreatedLeaseTtlSeconds = 60;
const keysPerScan = 1000;
const bytesPerScan = 1024 * 1024;
const placeholderFile = "the repaired database";

/** What a repair reads of a corrupt database. */
export type OldDatabase = Pick<Salvage, "position" | "wasClosed" | "readMeta" | "copyTo" | "close">;

export interface RebuildSource {
  /** Undefined if `entries` continue the target as it is: a base, or an empty backend. */
  readonly salvage: OldDatabase | undefined;
  /** The entries after the salvaged database's applied index. */
  readonly entries: readonly Entry[];
  /** The WAL, whose older entries may hold values that are corrupt in the database. */
  readonly walFiles: WalFiles;
  /** The indexes of the entries that the server rejected, in ascending order. */
  readonly rejected: readonly number[];
}

export const noLosses: Omit<Losses, "recoveredRevision"> = {
  keys: [],
  unidentifiedRows: [],
  writes: [],
  recreatedLeases: [],
  incompleteBuckets: [],
  doubts: [],
  historyBefore: undefined,
};

export const noLostWrites: LostWrites = { lost: [], latestReadable: [], compactRevision: 0 };

const nothingLost: Salvaged = {
  placeholders: [],
  hasLostVersions: false,
  unidentified: [],
  gaps: [],
  incompleteBuckets: [],
  doubts: [],
};

/** The buckets that a start does not need. */
const derivedBuckets = [timesBucket, retiredBucket, keyCountBucket, sealBucket];

/** Reads what `old` shows without a repair. */
export async function stateOf(old: OldDatabase): Promise<OldState> {
  const { meta, incompleteBuckets, seal } = await old.readMeta(plainBuckets);
  const isLoadable = seal !== "differs" && incompleteBuckets.every((name) => derivedBuckets.includes(name));

  const auth = authVersionIn(meta.filter(({ bucket }) => bucket === authBuckets.auth));
  return { position: old.position, isLoadable, auth };
}

export const authVersionOf = (backend: Backend): AuthVersion =>
  authVersionIn(backend.meta(authBuckets.auth, undefined, Number.MAX_SAFE_INTEGER));

function authVersionIn(rows: readonly Pick<MetaChange, "key" | "value">[]): AuthVersion {
  const auth = new AuthState();
  auth.load(new Map(rows.map(({ key, value }) => [key, value!])), new Map(), new Map());
  return { isEnabled: auth.enabled, revision: auth.revision };
}

/** Fills `target`. @throws BackendCorruptError if membership or auth data is lost. */
export async function rebuildStore(
  target: Backend,
  source: RebuildSource,
): Promise<{ losses: Losses; lostWrites: LostWrites; onlyDropsHistory: boolean }> {
  const { salvage, entries } = source;
  const salvaged =
    (await salvage?.copyTo(target, {
      buckets: [...plainBuckets, timesBucket, retiredBucket],
      expendableBuckets: [leaseBucket, alarmBucket, ...derivedBuckets],
      findValues: (offer) => forEachPut(source.walFiles, ({ key, value }) => offer(key, value)),
      identifyValues: (search) => identifyPuts(source, salvage.position, search),
      keepsLaterRows: entries.length === 0,
    })) ?? nothingLost;
  // This ends a bulk load.
  await target.sync();
  const { doubts } = salvaged;
  const isDoubtful = doubts.length > 0;
  const mayLackLeases = isDoubtful || salvaged.incompleteBuckets.includes(leaseBucket);
  const recreatedLeases = mayLackLeases ? await recreateLeases(target) : [];
  // Each entry adds at most one revision, so no client has seen a later one.
  const revisionMax = target.position.revision + entries.length;
  const writes = await replay(withoutPlaceholders(target, salvaged.placeholders), source);
  const keys = salvaged.placeholders.filter(
    (version) => idOf(target.latestMetadata(version.key)) === idOf(version),
  );
  const lostWrites = await lostWritesOf(target, keys, salvaged, source.walFiles.clock);

  const { position } = target;
  // A watcher resumes one revision after the last that it has seen, and must find that revision compacted.
  const historyBefore = salvaged.hasLostVersions || isDoubtful ? ((revisionMax + 2) as Revision) : undefined;
  if (historyBefore !== undefined) {
    const revision = historyBefore;
    const versions = keys.map(({ key }, sub): Version => ({ ...tombstone, key, modRevision: revision, sub }));
    await target.write({
      ...position,
      revision,
      compactRevision: revision,
      versions,
      meta: [],
    });
  }
  await shrinkBackend(target);
  await target.sync();
  const incompleteBuckets = salvaged.incompleteBuckets.filter(
    (name) => name !== keyCountBucket && name !== sealBucket,
  );
  const losses = {
    keys,
    unidentifiedRows: salvaged.unidentified,
    writes,
    recreatedLeases,
    incompleteBuckets,
    doubts,
    historyBefore,
    recoveredRevision: position.revision,
  };
  const onlyDropsHistory = historyBefore !== undefined && salvaged.fixesNothing === true;
  return { losses, lostWrites, onlyDropsHistory };
}

/** Call it before `backend` is compacted. `keys` are those whose latest value is lost. */
async function lostWritesOf(
  backend: Backend,
  keys: readonly KeyMetadata[],
  { gaps, placeholders }: Salvaged,
  clock: Clock,
): Promise<LostWrites> {
  const lost = [...keys.map(({ modRevision }) => modRevision), ...gaps.flatMap(revisionsIn)];
  lost.sort((a, b) => a - b);
  if (lost.length === 0) return noLostWrites;

  const unreadable = new Set(placeholders.map(idOf));
  let readable: number[] = [];
  for await (const batch of iterateYielding(historyFrom(backend, lost[0]!), clock)) {
    // The version with the empty key marks a revision bump, which no client has written.
    const writes = batch.filter((version) => version.key !== "" && !unreadable.has(idOf(version)));
    readable.push(...writes.map(({ modRevision }) => modRevision));
    if (readable.length > 2 * lost.length) readable = readable.slice(-lost.length);
  }

  const latestReadable = readable.slice(-lost.length).reverse();
  return { lost, latestReadable, compactRevision: backend.position.compactRevision };
}

/** Only the first version of a gap is known to be early. The others count as late, which favours the rows. */
function revisionsIn({ afterRevision, upToRevision, count }: HistoryGap): number[] {
  const first = Math.min(afterRevision + 1, upToRevision);
  return [first, ...Array<number>(count - 1).fill(upToRevision)];
}

function* historyFrom(backend: Backend, revision: number): Generator<Version[]> {
  let after = { revision: (revision - 1) as Revision, sub: Number.MAX_SAFE_INTEGER };
  for (;;) {
    const batch = backend.history(after, keysPerScan, bytesPerScan);
    const last = batch.at(-1);
    if (last === undefined) return;

    yield batch;
    after = { revision: last.modRevision, sub: last.sub };
  }
}

/** Includes puts that never took effect. */
function forEachPut(files: WalFiles, onPut: (request: PutRequest) => void): Promise<void> {
  return scanEntries(files, (type, data) => {
    if (type !== EntryType.normal || data.length === 0) return;
    const { body } = decodeRaftRequest(data);
    if (body.kind !== "request") return;
    if (body.field === put.field) onPut(put.decode(body.bytes));
    if (body.field !== txn.field) return;
    everyOp(txn.decode(body.bytes), (op) => {
      if (op.kind === "put") onPut(op.put);
      return true;
    });
  });
}

const idOf = (metadata: KeyMetadata | undefined): string => `${metadata?.modRevision}.${metadata?.sub}`;

/** A view of `backend` in which reading a placeholder's value fails, as it did in the corrupt database. */
function withoutPlaceholders(backend: Backend, placeholders: readonly Version[]): Backend {
  const ids = new Set(placeholders.map(idOf));
  const check = (version: Version | undefined) => {
    if (ids.has(idOf(version))) throw new BackendCorruptError(placeholderFile, idOf(version), "lost value");
    return version;
  };
  const overrides: Partial<Backend> = {
    versionAt: (key, revision) => check(backend.versionAt(key, revision)),
    scanPart(span, options) {
      const part = backend.scanPart(span, options);
      if (!options.keysOnly) part.rows.forEach(check);
      return part;
    },
  };
  return overriding(backend, overrides);
}

/** Applies the entries, and describes those that needed a lost value. */
async function replay(backend: Backend, { entries, rejected, walFiles }: RebuildSource): Promise<string[]> {
  const known = new Set(rejected);
  const failed = new Set<number>();
  const replay = new Replay({
    backend,
    clock: walFiles.clock,
    logger: silentLogger,
    rejections: {
      isSingleMember: true,
      isRejected: (index) => known.has(index),
      reject(index, error) {
        // Any other error comes from the disk, and is no reason to drop the write.
        if (error.file !== placeholderFile) throw error;
        return void failed.add(index);
      },
    },
  });
  await replay.run(async () => {
    for (const entry of entries) await replay.apply(entry);
  });
  return entries.filter(({ index }) => failed.has(index)).map(describe);
}

function describe({ index, data }: Entry): string {
  const { body } = decodeRaftRequest(data);
  if (body.kind !== "request") return `entry ${index}`;
  const kind = kindOf(body.field);
  return `entry ${index}: ${kind.name} ${kind.describe(kind.decode(body.bytes))}`;
}

/**
 * Grants the leases that keys are attached to and that no longer exist. Otherwise those keys would never
 * expire.
 */
async function recreateLeases(backend: Backend): Promise<LeaseId[]> {
  const lessor = new Lessor({ minTtlSeconds: 1 });
  finish(lessor.load(finish(new MvccStore({ backend, leases: lessor }).readMeta(leaseBucket))));
  const ids: LeaseId[] = [];
  const meta: MetaChange[] = [];
  const options = { atRevision: backend.position.revision, limit: keysPerScan, keysOnly: true };
  for (let from: string | undefined = ""; from !== undefined;) {
    const rows: Version[] = backend.scan({ from, to: undefined }, options);
    for (const { lease: id } of rows) {
      if (id === noLease || lessor.has(id)) continue;
      ids.push(id);
      meta.push(lessor.grant({ id, ttlSeconds: recreatedLeaseTtlSeconds }, 0).row);
    }
    from = rows.length < keysPerScan ? undefined : `${rows.at(-1)!.key}\0`;
  }
  await backend.write({ ...backend.position, versions: [], meta });
  return ids;
}
