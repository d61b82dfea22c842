/** The two requests by which a member that has lost its database gets a peer's. */

import { MessageType } from "../../codec/raftpb/message.ts";
import { messageOf } from "../../lib/caught.ts";
import type { IncomingSnapshot } from "../../replication/raft/snapshot/receive-snapshot.ts";
import { type ReceiveOptions, receiveDatabase } from "../../storage/bbolt/receive-database.ts";
import type { Exchange } from "../exchange.ts";
import { decodeBaseRequest, encodeBaseResponse, protobufType } from "../join-messages.ts";
import { defaultPeerLimits } from "../limits.ts";
import type { LocalRaftLog } from "../local-member.ts";
import { SnapshotBody } from "../snapshot/snapshot-body.ts";

const requestBytesMax = 1024;

/** On the peer. The response never has data. */
export async function handleBaseRequest(
  exchange: Exchange,
  bases: NonNullable<LocalRaftLog["bases"]>,
): Promise<void> {
  if (!exchange.allows("POST")) return;
  if (exchange.header("content-type") !== protobufType) {
    exchange.sendError(415, `expected Content-Type: ${protobufType}`);
    return;
  }

  try {
    const refusal = bases.request(decodeBaseRequest(await exchange.readBody(requestBytesMax)));
    exchange.respond(200, { "Content-Type": protobufType }, encodeBaseResponse(refusal));
  } catch (error) {
    exchange.sendError(400, messageOf(error));
  }
}

/** On the member that has made the request. Never rejects. */
export async function handleBaseUpload(
  exchange: Exchange,
  options: ReceiveOptions,
  receive: (base: IncomingSnapshot) => Promise<void>,
): Promise<void> {
  if (!exchange.allows("POST")) return;

  try {
    const body = new SnapshotBody(exchange, defaultPeerLimits, () => {});
    const message = await body.message();
    if (message.type !== MessageType.snap || !message.snapshot) throw new Error("wrong raft message type");

    const chunks = body.chunks(() => {});
    await receiveDatabase(chunks, options, (open) => receive({ message, open }));
    exchange.respond(204, {});
  } catch (error) {
    exchange.sendError(500, messageOf(error));
  }
}
