/**
 * Classifies message types. The types are defined in codec/raftpb/message.ts, because `transport` and `codec`
 * also use them.
 */
import { MessageType } from "../codec/raftpb/message.ts";

const local: ReadonlySet<MessageType> = new Set([
  MessageType.hup,
  MessageType.beat,
  MessageType.unreachable,
  MessageType.snapStatus,
  MessageType.checkQuorum,
  MessageType.storageAppend,
  MessageType.storageAppendResp,
  MessageType.storageApply,
  MessageType.storageApplyResp,
  MessageType.forgetLeader,
]);

const response: ReadonlySet<MessageType> = new Set([
  MessageType.appResp,
  MessageType.voteResp,
  MessageType.preVoteResp,
  MessageType.heartbeatResp,
  MessageType.readIndexResp,
]);

/**
 * Client requests keep their original sender when forwarded, so a member can receive one that names itself as
 * the sender.
 */
const forwardable: ReadonlySet<MessageType> = new Set([
  MessageType.prop,
  MessageType.readIndex,
  MessageType.transferLeader,
]);

/** Whether a message of this type can legitimately arrive with this member as its sender. */
export function isForwardable(type: MessageType): boolean {
  return forwardable.has(type);
}

/** Whether the type is internal to a member and never sent over the network. */
export function isLocal(type: MessageType): boolean {
  return local.has(type);
}

/** Whether the type is a response. Responses from members outside the configuration are unsolicited. */
export function isResponse(type: MessageType): boolean {
  return response.has(type);
}

const names = new Map<number, string>(
  Object.entries(MessageType).map(([name, type]) => [type, `Msg${name[0]!.toUpperCase()}${name.slice(1)}`]),
);

/** Returns raftpb's name for the type, such as `MsgApp`. */
export function messageName(type: MessageType): string {
  return names.get(type) ?? `Msg(${type})`;
}
