/**
 * Handles a heartbeat. The leader caps its commit index at this member's match index, so it is safe to adopt.
 */
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { Raft } from "../raft.ts";

export function handleHeartbeat(raft: Raft, message: Message): void {
  raft.log.commitTo(message.commit);
  raft.send({ type: MessageType.heartbeatResp, to: message.from, context: message.context });
}
