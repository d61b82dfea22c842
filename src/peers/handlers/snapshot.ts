/** POST /raft/snapshot: a MsgSnap followed by the database file, which is streamed to disk. */

import { MessageType } from "../../codec/raftpb/message.ts";
import type { Clock } from "../../lib/clock.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import type { Logger } from "../../lib/logger.ts";
import { formatId } from "../../membership/member.ts";
import { checkCompatible } from "../cluster-headers.ts";
import { FrameError } from "../frames/frame.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { PeerTransport } from "../peer-transport.ts";
import { SnapshotBody } from "../snapshot/snapshot-body.ts";
import type { SnapshotFile } from "../snapshot/snapshot-dir.ts";
import { checkParties, rememberSender, senderOf } from "./sender.ts";

class MessageTypeError extends FrameError {}

/** Receives snapshots, with limited concurrency. */
export class SnapshotHandler {
  readonly #transport: PeerTransport;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #receiving = 0;

  constructor(transport: PeerTransport, clock: Clock, logger: Logger) {
    this.#transport = transport;
    this.#clock = clock;
    this.#logger = logger;
  }

  async handle(exchange: Exchange): Promise<void> {
    const { local, limits } = this.#transport;
    const { failures } = this.#transport.seriesOf(senderOf(exchange)).snapshotReceive;
    if (!exchange.allows("POST") || !checkCompatible(exchange, local, this.#logger)) {
      failures.inc();
      return;
    }
    // On a full disk, a partial file would only use up space that the WAL needs.
    if (this.#transport.isDiskFull) {
      failures.inc();
      exchange.sendError(503, "no space left on device");
      return;
    }
    if (this.#receiving >= limits.snapshotsReceiving) {
      failures.inc();
      exchange.sendError(503, "too many snapshots at once");
      return;
    }
    rememberSender(this.#transport, exchange);
    this.#receiving++;
    try {
      await this.#receive(exchange);
    } finally {
      this.#receiving--;
    }
  }

  async #receive(exchange: Exchange): Promise<void> {
    const transport = this.#transport;
    const { local, limits } = transport;
    const startedMs = this.#clock.monotonicMs();
    const sender = senderOf(exchange);
    const series = transport.seriesOf(sender);
    const headers = { "X-Etcd-Cluster-ID": formatId(local.clusterId) };
    const fields: Record<string, string | number> = {
      "local-member-id": formatId(local.id),
      "remote-snapshot-sender-id": sender === undefined ? "" : formatId(sender),
    };
    const fail = (status: number, text: string, responseText: string, error: Error): void => {
      this.#logger.warn(text, { ...fields, error: error.message });
      series.snapshotReceive.failures.inc();
      exchange.sendError(status, responseText, headers);
    };
    const body = new SnapshotBody(exchange, limits);
    let message: Awaited<ReturnType<SnapshotBody["message"]>>;
    try {
      message = await body.message();
      if (message.type !== MessageType.snap) throw new MessageTypeError("wrong raft message type");
    } catch (error) {
      series.receivedFailures.inc();
      const reason = (error as Error).message;
      const isType = error instanceof MessageTypeError;
      const text = isType ? "unexpected Raft message type" : "failed to decode Raft message";
      fail(400, text, isType ? reason : `failed to decode raft message (${reason})`, error as Error);
      return;
    }
    if (!checkParties(transport, exchange, message, this.#logger)) {
      series.snapshotReceive.failures.inc();
      return;
    }
    fields["incoming-snapshot-index"] = message.snapshot!.metadata.index;
    this.#logger.info("receiving database snapshot", fields);
    series.snapshotReceive.inflight.inc();
    let file: SnapshotFile;
    try {
      file = await transport.snapshots.create(message.snapshot!.metadata.index);
      const bytes = await body.saveTo(file);
      series.receivedBytes.inc(bytes);
      fields["incoming-snapshot-size-bytes"] = bytes;
      fields["incoming-snapshot-size"] = humanBytes(bytes);
    } catch (error) {
      const responseText = `failed to save KV snapshot (${(error as Error).message})`;
      fail(500, "failed to save incoming database snapshot", responseText, error as Error);
      return;
    } finally {
      series.snapshotReceive.inflight.inc(-1);
    }
    this.#logger.info("received and saved database snapshot", fields);
    try {
      await transport.deliverSnapshot({ message, open: () => file.openDatabase() });
    } catch (error) {
      const responseText = `failed to process raft message (${(error as Error).message})`;
      fail(500, "failed to process Raft message", responseText, error as Error);
      return;
    } finally {
      await file.remove();
    }
    // Respond only now: the sender takes 204 to mean that Raft has accepted the snapshot.
    exchange.respond(204, headers);
    series.snapshotReceive.success.inc();
    series.snapshotReceive.seconds.observe((this.#clock.monotonicMs() - startedMs) / 1000);
  }
}
