/** Creates a server that replicates through a shared log. */
import { openSharedMember, type SharedMemberOptions } from "../../replication/shared-log/bootstrap.ts";
import type { SharedLog } from "../../replication/shared-log/shared-log.ts";
import { unknownStart } from "../../server/audit/search/segments.ts";
import { EtcdServer } from "../../server/etcd-server.ts";
import type { RaftServerOptions } from "../../server/raft-server.ts";
import type { EtcdServerOptions } from "../../server/server-options.ts";
import { DiskSpaceMonitor } from "../../state/persistence/disk-space-monitor.ts";

export type SharedServer = EtcdServer<SharedLog>;

export type SharedServerOptions = SharedMemberOptions &
  Omit<EtcdServerOptions, "state" | "replayIndex" | "peers" | "diskSpace"> &
  Pick<RaftServerOptions, "connect" | "diskSpace">;

/** Returns the server of a member that `prepareMember` has prepared, not yet started. */
export async function createSharedServer(options: SharedServerOptions): Promise<SharedServer> {
  const { clock, logger, audit, stores, prepared } = options;
  const { diskSpace = new DiskSpaceMonitor(clock, logger, []) } = options;
  const { state, connect } = await openSharedMember({ ...options, logger: logger.at("shared-log") });
  const { appliedIndex, revision } = stores.current.position;
  if (prepared.isNew) audit?.segmentStarts(unknownStart);
  else audit?.segmentResumes(revision + Math.max(0, prepared.endIndex - appliedIndex));
  const peers = options.connect({ localId: state.cluster.localId, clusterId: state.cluster.id });
  const settings = { ...options.settings, isStoreCache: true };
  return new EtcdServer(
    { ...options, settings, diskSpace, state, replayIndex: prepared.endIndex, peers },
    connect(peers),
  );
}
