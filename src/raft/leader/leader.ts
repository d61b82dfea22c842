/** Message handling for leaders. Responses from members outside the configuration are ignored. */
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Raft } from "../raft.ts";
import type { Progress } from "../tracker/progress.ts";
import { handleAppendResponse } from "./append-response.ts";
import { proposeForwarded } from "./propose.ts";
import { confirmReads, parseHeartbeatContext, requestRead } from "./read-index.ts";
import { transferLeader } from "./transfer.ts";

export function stepLeader(raft: Raft, message: Message): void {
  const progress = raft.tracker.progress.get(message.from);
  if (progress !== undefined) progress.silentTicks = 0;
  switch (message.type) {
    case MessageType.prop:
      // On a slow link, the follower's responses wait behind its proposals.
      if (progress !== undefined) progress.recentActive = true;
      proposeForwarded(raft, message);
      return;
    case MessageType.readIndex:
      requestRead(raft, message);
      return;
  }
  if (progress === undefined) return;
  switch (message.type) {
    case MessageType.appResp:
      handleAppendResponse(raft, message, progress);
      break;
    case MessageType.heartbeatResp:
      handleHeartbeatResponse(raft, message, progress);
      break;
    case MessageType.transferLeader:
      transferLeader(raft, message.from, progress);
      break;
  }
}

/**
 * Handles a heartbeat response. It shows that the follower is reachable and still recognizes this leader, so
 * lost appends can be resent.
 */
function handleHeartbeatResponse(raft: Raft, message: Message, progress: Progress): void {
  progress.recentActive = true;
  progress.paused = false;
  // Send one empty append even if the window is full. If every message in the window was lost, only the
  // response to that append can free it.
  if (progress.match < raft.log.last || progress.state === "probe") {
    progress.appendPending = true;
    raft.appendsPending = true;
  }
  const latestRead = parseHeartbeatContext(message.context);
  if (latestRead !== undefined) confirmReads(raft, message.from, latestRead);
}

/**
 * Stops streaming to the member and probes for the last entry sent. The lost message may have been on another
 * connection than the entries, so they are resent only if the member rejects the probe.
 */
export function reportUnreachable(raft: Raft, id: MemberId): void {
  const progress = raft.tracker.progress.get(id);
  if (raft.role === "leader" && progress?.state === "replicate") progress.becomeProbe(progress.next - 1);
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
