/**
 * A fenced proposal is appended in the term for which it was sent, or never. Its proposer may therefore
 * repeat it after it has applied an entry of a later term without it. A follower fences only for a leader
 * that runs etclite: etcd would forward the proposal.
 */
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { sameBytes } from "../lib/bytes.ts";

/** The `context` of a fenced proposal. */
export const fenceContext = Uint8Array.of(0x46);

export const isFenced = ({ type, context }: Message): boolean =>
  type === MessageType.prop && sameBytes(context, fenceContext);
