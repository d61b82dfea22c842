/** POST /raft: receives one Raft message. */

import { MessageType } from "../../codec/raftpb/message.ts";
import type { Logger } from "../../lib/logger.ts";
import { formatId } from "../../state/membership/member.ts";
import { checkCompatible } from "../cluster-headers.ts";
import type { Exchange } from "../exchange.ts";
import { PeerFrameError } from "../frames/frame.ts";
import { readMessage } from "../frames/message-frames.ts";
import type { PeerTransport } from "../peer-transport.ts";
import { checkParties, rememberSender, senderOf } from "./sender.ts";

export async function handlePipeline(
  transport: PeerTransport,
  exchange: Exchange,
  logger: Logger,
): Promise<void> {
  if (!exchange.allows("POST")) return;
  const { local, limits } = transport;
  if (!checkCompatible(exchange, local, logger)) return;
  rememberSender(transport, exchange);
  const series = transport.seriesOf(senderOf(exchange));
  const headers = { "X-Etcd-Cluster-ID": formatId(local.clusterId) };
  const fail = (text: string, responseText: string, error: Error): void => {
    logger.warn(text, { "local-member-id": formatId(local.id), error: error.message });
    series.receivedFailures.inc();
    exchange.sendError(400, responseText, headers);
  };
  let body: Uint8Array;
  try {
    body = await exchange.readBody(limits.messageBytes);
  } catch (error) {
    fail("failed to read Raft message", "error reading raft message", error as Error);
    return;
  }
  series.receivedBytes.inc(body.length);
  try {
    const message = readMessage(body, limits);
    if (message.type === MessageType.snap) throw new PeerFrameError("a MsgSnap without its database");
    if (!checkParties(transport, exchange, message, logger)) return;
    transport.deliver(message);
  } catch (error) {
    if (!(error instanceof PeerFrameError)) throw error;
    fail("failed to unmarshal Raft message", "error unmarshalling raft message", error);
    return;
  }
  exchange.respond(204, headers);
}
