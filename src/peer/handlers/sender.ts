/** Identifies and validates the sender of a request that carries Raft messages. */

import type { Message } from "../../codec/raftpb/message.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { formatId } from "../../state/membership/member.ts";
import { parseId } from "../cluster-headers.ts";
import type { Exchange } from "../exchange.ts";
import type { PeerTransport } from "../peer-transport.ts";
import { fromRemovedMember, toMismatchMember } from "../post-response.ts";
import { reportedUrlsMax } from "../url-picker.ts";

/** The sender's ID from the request header; undefined if it is missing or malformed. */
export function senderOf(exchange: Exchange): MemberId | undefined {
  return parseId(exchange.header("x-server-from")) as MemberId | undefined;
}

/** The peer URLs that the sender advertises. */
export function urlsOfSender(exchange: Exchange): string[] {
  const urls = exchange.header("x-peerurls");
  return urls === "" ? [] : urls.split(",", reportedUrlsMax);
}

/** Records the peer URLs of a sender that is not a known member yet, so that replies can reach it. */
export function rememberSender(transport: PeerTransport, exchange: Exchange, id = senderOf(exchange)): void {
  const urls = urlsOfSender(exchange);
  if (id === undefined || urls.length === 0) return;
  transport.addRemote(id, urls);
}

/**
 * Responds with 403 and returns false if the message is from a removed member or addressed to another member.
 */
export function checkParties(
  transport: PeerTransport,
  exchange: Exchange,
  message: Message,
  logger: Logger,
): boolean {
  const local = { "local-member-id": formatId(transport.local.id) };
  if (transport.isRemoved(message.from)) {
    const removed = { "removed-member-id": formatId(message.from) };
    logger.warn("rejected Raft message from removed member", { ...local, ...removed });
    rejectMessage(exchange, fromRemovedMember);
    return false;
  }
  if (message.to !== transport.local.id) {
    const mismatch = { "mismatch-member-id": formatId(message.to) };
    logger.warn("rejected Raft message to mismatch member", { ...local, ...mismatch });
    rejectMessage(exchange, toMismatchMember);
    return false;
  }
  return true;
}

function rejectMessage(exchange: Exchange, text: string): void {
  exchange.respond(403, { "Content-Type": "application/json" }, JSON.stringify({ message: text }));
}
