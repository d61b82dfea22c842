/** Equivalents of the etcd bugs that appear in simulated clusters under faults. */

import type { TxnRequest } from "../../../src/codec/kv.ts";
import type { Revision } from "../../../src/lib/ids.ts";
import type { Steps } from "../../../src/lib/steps.ts";
import type { ChangeSlice } from "../../../src/state/mvcc/types.ts";
import type { StoreWatcher } from "../../../src/state/mvcc/watch/watcher.ts";
import type { Version } from "../../../src/storage/backend/backend.ts";
import type { InjectedBug } from "../injected-bug.ts";
import { DurableStore } from "../world/durable-store.ts";
import type { EtcdBugText } from "./etcd-bug.ts";

export type InjectedEtcdBug = InjectedBug & EtcdBugText;

const indexBeforeData: InjectedEtcdBug = {
  issue: 13766,
  name: "Inconsistent revision caused by crash during high load",
  equivalent: "The applied index is persisted before the corresponding data.",
  found: /revision/,
  faults: ["kill", "slow disk"],
  onStore: (store) => {
    const write = store.write.bind(store);
    store.write = async (memtable) => {
      if (!memtable.isImport) {
        const { revision, compactRevision } = store.position;
        await write({ ...memtable, versions: [], meta: [], revision, compactRevision });
      }
      await write(memtable);
    };
  },
};

const singleMemberAcksEarly: InjectedEtcdBug = {
  issue: 14370,
  name: "Single node cluster can lose a write on crash",
  equivalent: "A single-member cluster treats an entry as durable as soon as its WAL write starts.",
  found: /state machine safety|durable|linearizable/,
  firstSeed: 4,
  faults: ["kill", "slow disk"],
  size: 1,
  wrapWal: (wal, member) => ({
    get sizeBytes() {
      return wal.sizeBytes;
    },
    save(batch, done) {
      const isAlone = member.server?.cluster.members().length === 1;
      wal.save(batch, (error) => {
        if (error || !isAlone) done(error);
      });
      if (isAlone) queueMicrotask(() => done());
    },
    release: (index, keep) => wal.release(index, keep),
    close: () => wal.close(),
  }),
};

const defragmentationLosesIndex: InjectedEtcdBug = {
  issue: 14685,
  name: "Inconsistent revision caused by crash during defrag",
  equivalent: "After defragmentation, data is persisted before the corresponding applied index.",
  found: /revision/,
  firstSeed: 9,
  faults: ["kill", "slow disk"],
  changesHistory: true,
  onStore: (store) => {
    const write = store.write.bind(store);
    const defragment = store.defragment.bind(store);
    let isDefragmented = false;
    store.defragment = async () => {
      await defragment();
      isDefragmented = true;
    };
    store.write = async (memtable) => {
      if (isDefragmented) {
        const { appliedIndex, appliedTerm } = store.position;
        await write({ ...memtable, appliedIndex, appliedTerm });
        await write({ ...memtable, versions: [], meta: [] });
      } else await write(memtable);
    };
  },
};

const watchersBeginAgain: InjectedEtcdBug = {
  issue: 15271,
  name: "Watch traveling back in time after network partition",
  equivalent: "Installing a snapshot resets watchers to their original start revision.",
  found: /watches are (ordered and unique|complete)/,
  firstSeed: 56,
  faults: ["partition", "kill"],
  onServer: ({ watchHub }) => {
    const watchers = new Set<StoreWatcher>();
    const { start, end, restore } = watchHub;
    watchHub.start = (watcher) => {
      watchers.add(watcher);
      start.call(watchHub, watcher);
    };
    watchHub.end = (watcher) => {
      watchers.delete(watcher);
      end.call(watchHub, watcher);
    };
    watchHub.restore = (source) => {
      restore.call(watchHub, source);
      for (const watcher of watchers) {
        if (watcher.state !== "synced" && watcher.state !== "catchingUp") continue;
        end.call(watchHub, watcher);
        watcher.minRevision = watcher.startRevision;
        start.call(watchHub, watcher);
      }
    };
  },
};

const eventsFromTwoLayers: InjectedEtcdBug = {
  issue: 17247,
  name: "Duplicated watch event due to bug in TXN caching",
  firstSeed: 13,
  equivalent:
    "Changes being flushed are read from both the database and memory, and delivered to watchers twice.",
  found: /watches are/,
  faults: ["slow disk"],
  onServer: ({ store }) => {
    const { changes, seal, dropSealed } = store;
    let sealed: readonly Version[] = [];
    store.seal = () => {
      const memtable = seal.call(store);
      if (memtable) sealed = memtable.versions;
      return memtable;
    };
    store.dropSealed = () => {
      sealed = [];
      dropSealed.call(store);
    };
    store.changes = function* (after: Revision, rows: number, bytes: number): Steps<ChangeSlice> {
      const slice = yield* changes.call(store, after, rows, bytes);
      const twice = (version: Version) => (sealed.includes(version) ? [version, version] : [version]);
      return { ...slice, versions: slice.versions.flatMap(twice) };
    };
  },
};

const slowWatchersMissEvents: InjectedEtcdBug = {
  issue: 17529,
  name: "Watch events lost during stream starvation",
  equivalent: "A blocked watcher resumes at the current revision instead of its own position.",
  found: /watches are complete|to get everything/,
  faults: [],
  onServer: ({ watchHub }) => {
    const { resume } = watchHub;
    watchHub.resume = (stream) => {
      for (const watcher of stream.lagging) watcher.minRevision = (watchHub.revision + 1) as Revision;
      resume.call(watchHub, stream);
    };
  },
};

const revisionFromRows: InjectedEtcdBug = {
  issue: 17780,
  name: "Revision decreasing caused by crash during compaction",
  equivalent:
    "At startup, the revision is derived from the latest stored change, although compaction may have removed later ones.",
  found: /revision/,
  firstSeed: 4,
  faults: ["kill"],
  changesHistory: true,
  onStore: (store) => {
    const position = () => Reflect.get(DurableStore.prototype, "position", store);
    const { compactedRevision, revision: written } = position();
    const isLeft = ({ version, modRevision }: Version) => version > 0 || modRevision > compactedRevision;
    const latest = historyOf(store).findLast(isLeft)?.modRevision ?? written;
    Object.defineProperty(store, "position", {
      get() {
        const now = position();
        return now.revision === written ? { ...now, revision: latest } : now;
      },
    });
  },
};

const compactionTakesDeletion: InjectedEtcdBug = {
  issue: 18089,
  name: "Watch dropping an event when compacting on delete",
  equivalent:
    "Compaction also removes tombstones at the compact revision, so watchers starting there miss them.",
  found: /watches are complete/,
  firstSeed: 6,
  faults: [],
  changesHistory: true,
  onStore: (store) => {
    const history = store.history.bind(store);
    store.history = (after, limit, bytes) => {
      const { compactedRevision } = store.position;
      return history(after, limit, bytes).filter(
        ({ version, modRevision }) => version > 0 || modRevision > compactedRevision,
      );
    };
  },
};

const rangesOfOthers: InjectedEtcdBug = {
  issue: 18667,
  name: "Inconsistency when reading compacted revision in TXN",
  equivalent: "Only the leader rejects a transaction that reads a compacted revision.",
  found: /revision/,
  faults: [],
  changesHistory: true,
  onServer: (server) => {
    const { store } = server;
    const { applyTxn } = store;
    store.applyTxn = (request, index, term, skipRanges) =>
      applyTxn.call(store, server.isLeader ? request : withLatestRanges(request), index, term, skipRanges);
  },
};

const startForgetsDeletions: InjectedEtcdBug = {
  issue: 19179,
  name: "Missing delete event on watch opened on same revision as compaction",
  equivalent: "After a restart, watchers miss a delete event if compaction left only the key's tombstone.",
  found: /watches are complete/,
  firstSeed: 21,
  faults: ["kill"],
  changesHistory: true,
  size: 1,
  onStore: (store) => {
    const history = store.history.bind(store);
    const versions = Map.groupBy(historyOf(store), ({ key }) => key);
    const isForgotten = ({ key, version, modRevision }: Version) =>
      version === 0 && versions.get(key)?.[0]?.modRevision === modRevision;
    store.history = (after, limit, bytes) =>
      history(after, limit, bytes).filter((version) => !isForgotten(version));
  },
};

const progressBeforeStart: InjectedEtcdBug = {
  issue: 20221,
  name: "Watch on future revision returns notifications",
  equivalent: "A watcher on a future revision receives progress notifications for earlier revisions.",
  found: /watches are ordered and unique: .* was notified of revision/,
  firstSeed: 2,
  faults: ["partition", "freeze"],
  changesHistory: true,
  onServer: ({ watchHub }) => {
    const { start } = watchHub;
    watchHub.start = (watcher) => {
      start.call(watchHub, watcher);
      Object.assign(watcher, { startRevision: 0 });
    };
  },
};

const eventsBeforeStart: InjectedEtcdBug = {
  issue: 20221,
  name: "Watch on future revision returns old events",
  equivalent: "A watcher on a future revision receives the next event, regardless of its revision.",
  // If the earlier revision is compacted before the watcher has read it, the watcher is wrongly cancelled
  // instead.
  found: /watches are (ordered and unique: .* got an event of revision|complete: .* is compacted)/,
  firstSeed: 2,
  faults: ["partition", "freeze"],
  onServer: ({ watchHub }) => {
    const { start } = watchHub;
    watchHub.start = (watcher) => {
      const next = watchHub.revision + 1;
      if (watcher.minRevision > next) watcher.minRevision = next as Revision;
      start.call(watchHub, watcher);
    };
  },
};

export const bugsInClusters: readonly InjectedEtcdBug[] = [
  indexBeforeData,
  singleMemberAcksEarly,
  defragmentationLosesIndex,
  watchersBeginAgain,
  eventsFromTwoLayers,
  slowWatchersMissEvents,
  revisionFromRows,
  compactionTakesDeletion,
  rangesOfOthers,
  startForgetsDeletions,
  progressBeforeStart,
  eventsBeforeStart,
];

function historyOf(store: DurableStore): Version[] {
  const all = Number.POSITIVE_INFINITY;
  return store.history({ revision: 0 as Revision, sub: 0 }, all, all);
}

/** Rewrites a transaction's ranges to read the current revision. */
function withLatestRanges(request: TxnRequest): TxnRequest {
  const latest = (ops: TxnRequest["success"]) =>
    ops.map((op) => (op.kind === "range" ? { ...op, range: { ...op.range, revision: 0 } } : op));
  return { ...request, success: latest(request.success), failure: latest(request.failure) };
}
