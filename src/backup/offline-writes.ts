/** Keeps `idleRevision` in the history record current while a member serves without a comparison with its backup. */

import { type HistoryRecord, writeHistoryRecord } from "../server/datadir/history-record.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import { leaseRevoke } from "../state/requests/lease/lease-revoke.ts";

export type OfflineServer = Pick<EtcdServer, "caughtUp" | "store" | "auth" | "watchProposals">;

export interface OfflineWrites {
  /** Resolves when the file is current. */
  flush(): Promise<void>;
  /** Nothing else may write the record until this has resolved. */
  stop(): Promise<void>;
}

/**
 * Call it before the server starts.
 * @param isFirstOffline If set, the writes that the server replays from its WAL were not accepted offline.
 */
export function trackOfflineWrites(
  server: OfflineServer,
  member: string,
  record: HistoryRecord,
  isFirstOffline: boolean,
): OfflineWrites {
  let uncompared = record.uncompared!;
  let saved = uncompared;
  let saving: Promise<void> | undefined;
  let isStopped = false;
  const save = async () => {
    while (saved !== uncompared) {
      saved = uncompared;
      await writeHistoryRecord(member, { ...record, uncompared }).catch(() => {});
    }
    saving = undefined;
  };
  const update = (idleRevision: number, revision = uncompared.revision) => {
    if (idleRevision === uncompared.idleRevision && revision === uncompared.revision) return;
    uncompared = { ...uncompared, idleRevision, revision };
    saving ??= save();
  };
  void server.caughtUp.then(() => {
    if (isStopped) return;
    const { auth, store } = server;
    if (isFirstOffline) update(store.revision, Math.min(uncompared.revision, store.revision));
    let { revision, enabled } = auth.state;
    server.watchProposals(({ kind }, result) => {
      const hasAuthChanged = revision !== auth.state.revision || enabled !== auth.state.enabled;
      ({ revision, enabled } = auth.state);
      // After a restore, `--enable-authorization` acts again, and a lease that nobody renews expires again.
      if (hasAuthChanged && auth.isStarted) update(0);
      const hasEndedLease = kind === leaseRevoke && (result as readonly string[]).length > 0;
      if (hasEndedLease && server.store.revision === uncompared.idleRevision + 1)
        update(server.store.revision);
    });
  });
  return {
    flush: async () => saving,
    async stop() {
      while (saving) await saving;
      isStopped = true;
      server.watchProposals(undefined);
    },
  };
}
