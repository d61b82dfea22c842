/**
 * Handles a heartbeat response. It shows that the follower is reachable and still recognizes this leader, so
 * lost appends can be resent.
 */
import type { Message } from "../../codec/raftpb/message.ts";
import type { Raft } from "../raft.ts";
import type { Progress } from "../tracker/progress.ts";
import { confirmReads, parseHeartbeatContext } from "./read-index.ts";

export function handleHeartbeatResponse(raft: Raft, message: Message, progress: Progress): void {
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
