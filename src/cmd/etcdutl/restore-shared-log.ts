/**
 * Creates a shared log that starts with a restored store. Members load it from there, so no data directory is
 * written.
 */

import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import { names } from "../../datadir/layout.ts";
import type { ClusterId, RaftIndex, Term } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { finish, finishAsync } from "../../lib/steps.ts";
import { firstTerm } from "../../replication/initial-members.ts";
import type { LogStore } from "../../replication/shared-log/log-store.ts";
import { openLogStore } from "../../replication/shared-log/open-store.ts";
import { firstRecord } from "../../replication/shared-log/record.ts";
import { partsOf, progressReporter } from "../../replication/shared-log/snapshots.ts";
import { withTemporaryDir } from "../../runtime/files/temporary-dir.ts";
import { randomU64 } from "../../runtime/random.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { confStateKey, metaBucket } from "../../state/membership/conf-state-row.ts";
import { formatId } from "../../state/membership/member.ts";
import { bucketsAt, copyPlainBuckets } from "../../state/snapshot/store-buckets.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { planDatabase } from "../../storage/bbolt/plan-database.ts";
import { writeDatabase } from "../../storage/bbolt/write-database.ts";

export interface NewSharedLog {
  /** A valid value of `--shared-log`. */
  readonly sharedLog: string;
  /** Empty if there is none. */
  readonly passwordFile: string;
}

/** Limit for connecting. A statement gets ten times as long. */
const timeoutMs = 10_000;

/**
 * Creates the log, and resolves to the result of `fillStore`. That function creates a backend without members
 * in `storeDir`, which is inside a temporary directory.
 * @throws Error if a log exists already, or the error of `fillStore` or of the store. No log is changed or
 * partly created.
 */
export async function createSharedLog<T>(
  { sharedLog: url, passwordFile }: NewSharedLog,
  logger: Logger,
  fillStore: (storeDir: string) => Promise<T>,
): Promise<T> {
  const store = await openLogStore({ url, passwordFile, timeoutMs, logger });
  try {
    // Report a wrong URL before the slow work.
    if ((await store.inspect()) !== undefined) throw alreadyExists(store);
    return await withTemporaryDir(join(tmpdir(), "etclite-restore-"), async (parent) => {
      const dir = join(parent, names.database);
      logger.info("preparing the shared log", { "shared-log": store.displayName, "temporary-dir": parent });
      const filled = await fillStore(dir);
      const backend = await openBackend({ kind: "sqlite", dir, sync: false });
      await upload(backend, store, logger).finally(() => backend.close());
      return filled;
    });
  } finally {
    await store.close();
  }
}

const alreadyExists = ({ displayName }: LogStore): Error =>
  new Error(
    `${displayName} has a log already, which was not changed: restore into a new schema, before any member starts on it`,
  );

async function upload(backend: Backend, store: LogStore, logger: Logger): Promise<void> {
  const position = await leaveCluster(backend);
  const { revision, compactRevision } = backend.position;
  const buckets = bucketsAt(backend, revision, finish(copyPlainBuckets(backend)));
  const plan = await finishAsync(planDatabase(buckets));
  const report = progressReporter({ clock: systemClock, logger });
  async function* parts(): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    for await (const part of partsOf(writeDatabase(buckets, plan), { toPromise: finishAsync })) {
      yield part;
      bytes += part.length;
      const percent = Math.floor((100 * bytes) / plan.bytes);
      report("uploading snapshot", { bytes, "total-bytes": plan.bytes, percent });
    }
  }
  const clusterId = (randomU64() || 1n) as ClusterId;
  if (!(await store.create(clusterId, firstRecord(position), { position, parts: parts() })))
    throw alreadyExists(store);
  logger.info("created the shared log", {
    "shared-log": store.displayName,
    "cluster-id": formatId(clusterId),
    revision,
    "compact-revision": compactRevision,
    bytes: plan.bytes,
  });
}

/** Removes the Raft configuration as one additional entry, and returns that entry's position. */
async function leaveCluster(backend: Backend): Promise<LogPosition> {
  const { appliedIndex, appliedTerm, revision, compactRevision } = backend.position;
  // A log that had entry 1 would appear to start with an empty store.
  const index = Math.max(appliedIndex + 1, 2) as RaftIndex;
  const term = Math.max(appliedTerm, firstTerm) as Term;
  const meta = [{ bucket: metaBucket, key: confStateKey, value: undefined }];
  await backend.write({
    versions: [],
    meta,
    appliedIndex: index,
    appliedTerm: term,
    revision,
    compactRevision,
  });
  return { index, term };
}
