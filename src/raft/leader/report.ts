/** Handles delivery reports from the transport. */
import type { MemberId } from "../../lib/ids.ts";
import type { Raft } from "../raft.ts";

/** Switches the member to probing, because the entries streamed to it were probably lost. */
export function reportUnreachable(raft: Raft, id: MemberId): void {
  const progress = raft.tracker.progress.get(id);
  if (raft.role === "leader" && progress?.state === "replicate") progress.becomeProbe();
}

/** Records whether a snapshot was delivered. In either case, appends are paused until the member responds. */
export function reportSnapshot(raft: Raft, id: MemberId, ok: boolean): void {
  const progress = raft.tracker.progress.get(id);
  if (raft.role !== "leader" || progress?.state !== "snapshot") return;
  if (!ok) progress.pendingSnapshot = 0;
  progress.becomeProbe();
  // On success, the member's acknowledgment is in flight. On failure, the next heartbeat response triggers a
  // retry.
  progress.paused = true;
}
