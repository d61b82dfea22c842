/** Starts the history of a restored cluster before that cluster runs. */
import { setImmediate as nextIteration } from "node:timers/promises";
import type { DiskSteps } from "../../lib/steps.ts";
import { sha1 } from "../../replication/initial-members.ts";
import { randomU32 } from "../../runtime/random.ts";
import { systemClock as clock } from "../../runtime/system-clock.ts";
import { computeClusterId, formatId } from "../../state/membership/member.ts";
import { SnapshotFactory, type SnapshotFactoryOptions } from "../../state/snapshot/database-snapshot.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { formatName, timelineId } from "../names.ts";
import type { BackupContent, BackupTarget } from "../target.ts";
import { encodeTimelineFile, type TimelineInfo, type TimelineLink } from "../timeline-file.ts";
import { contentBytes, snapshotContent } from "../writer/snapshot-content.ts";
import { upload } from "../writer/upload.ts";
import { cacheBytes, type RestoredStore } from "./restore-backup.ts";

/** The metadata that comes from the member's settings. */
export type FirstTimeline = Omit<TimelineInfo, "clusterId" | "memberId" | "beginMs" | "parent">;

/**
 * Returns a function that uploads the store as a new timeline, and resolves with its end. After a failure,
 * another call continues the same timeline: a file that was stored although its upload failed must not become
 * a second history.
 */
export function uploadFirstSnapshot(
  target: BackupTarget,
  { dir, cluster, generation }: RestoredStore,
  settings: FirstTimeline,
  signal: AbortSignal,
): () => Promise<TimelineLink> {
  const beginMs = clock.wallMs();
  const timeline = timelineId(beginMs, randomU32());
  const { id } = cluster.local;
  const ids = { clusterId: formatId(computeClusterId(sha1, [id])), memberId: formatId(id) };
  const metadata = encodeTimelineFile({ ...settings, ...ids, beginMs, parent: undefined, generation });
  const send = (name: string, content: BackupContent, totalBytes: number) =>
    upload({ target, clock, name, content, totalBytes, signal, onStall() {} });
  return async () => {
    await send(formatName({ kind: "metadata", timeline }), [metadata], metadata.length);
    const backend = await openBackend({ kind: "sqlite", dir, cacheBytes });
    try {
      const hold = async () => () => {};
      const source = { backend, holdWrites: hold, holdCompaction: hold, runSteps, monotonicMs: () => 0 };
      const snapshot = await new SnapshotFactory(source).open({ isCancelled: () => false, onAborted() {} });
      const { appliedIndex: index, revision } = snapshot.position;
      const name = formatName({ kind: "snapshot", timeline, index, revision, atMs: beginMs });
      await send(name, snapshotContent(source, snapshot, signal), contentBytes(snapshot));
      return { timeline, index };
    } finally {
      await backend.close();
    }
  };
}

const runSteps: SnapshotFactoryOptions["runSteps"] = (steps, done, failed) =>
  void finishYielding(steps).then(done, failed);

/** Liveness probes get their responses between the steps. */
async function finishYielding<T>(steps: DiskSteps<T>): Promise<T> {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
    await (value ?? nextIteration());
  }
}
