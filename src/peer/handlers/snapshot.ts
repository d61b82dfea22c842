/** POST /raft/snapshot: a MsgSnap followed by the database file, which is imported as it arrives. */

import { MessageType } from "../../codec/raftpb/message.ts";
import type { Clock } from "../../lib/clock.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import type { Logger } from "../../lib/logger.ts";
import { sleep } from "../../lib/sleep.ts";
import { formatId } from "../../state/membership/member.ts";
import { receiveDatabase } from "../../storage/bbolt/receive-database.ts";
import { checkCompatible } from "../cluster-headers.ts";
import type { Exchange } from "../exchange.ts";
import { PeerFrameError } from "../frames/frame.ts";
import type { PeerTransport } from "../peer-transport.ts";
import { SnapshotBody } from "../snapshot/snapshot-body.ts";
import { storeBytesHeader } from "../snapshot/snapshot-uploader.ts";
import { checkParties, rememberSender, senderOf } from "./sender.ts";

class MessageTypeError extends PeerFrameError {}

/** etcd sends the next snapshot as soon as one is rejected, so its rejection is delayed. */
const etcdBackoffMs = 5_000;

class NoSpaceError extends Error {}

/** The size of the sender's store, as the request declares it. Empty if the sender is etcd. */
const storeBytesText = (exchange: Exchange): string => exchange.header(storeBytesHeader.toLowerCase());

/**
 * Receives one snapshot at a time. A new one aborts its predecessor, whose sender is gone or no longer the
 * leader.
 */
export class SnapshotHandler {
  readonly #transport: PeerTransport;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #latest: { readonly exchange: Exchange; readonly done: Promise<void> } | undefined;

  constructor(transport: PeerTransport, clock: Clock, logger: Logger) {
    this.#transport = transport;
    this.#clock = clock;
    this.#logger = logger;
  }

  async handle(exchange: Exchange): Promise<void> {
    const { local } = this.#transport;
    const { failures } = this.#transport.seriesOf(senderOf(exchange)).snapshotReceive;
    const isAccepted = exchange.allows("POST") && checkCompatible(exchange, local, this.#logger);
    if (!isAccepted) {
      failures.inc();
      return;
    }
    rememberSender(this.#transport, exchange);

    const previous = this.#latest;
    previous?.exchange.destroy();
    const done = Promise.allSettled([previous?.done]).then(() => this.#admit(exchange));
    const latest = { exchange, done };
    this.#latest = latest;

    try {
      await latest.done;
    } catch (error) {
      if (!(error instanceof NoSpaceError)) throw error;
      failures.inc();

      const isFromEtcd = storeBytesText(exchange) === "";
      if (isFromEtcd) await sleep(this.#clock, etcdBackoffMs);
      exchange.sendError(507, error.message);
    } finally {
      if (this.#latest === latest) this.#latest = undefined;
    }
  }

  async #requireSpace(bytes: number): Promise<void> {
    const space = this.#transport.snapshotSpace;
    if (space === undefined) return;

    const hasSpace = await space.admit(bytes);
    if (!hasSpace) throw new NoSpaceError(space.problem);
  }

  /**
   * etclite's sender waits with the body until it is read, so a rejection at this point costs no transfer.
   */
  async #admit(exchange: Exchange): Promise<void> {
    const declared = storeBytesText(exchange);
    const storeBytes = /^\d{1,15}$/.test(declared) ? Number(declared) : 0;
    if (storeBytes > 0) await this.#requireSpace(storeBytes);
    await this.#receive(exchange, storeBytes);
  }

  async #receive(exchange: Exchange, storeBytes: number): Promise<void> {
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

    // The body starts with the Raft message.
    const body = new SnapshotBody(exchange, limits, ({ from }) => transport.reportReceiving(from));
    let message: Awaited<ReturnType<SnapshotBody["message"]>>;
    try {
      message = await body.message();
      if (message.type !== MessageType.snap) throw new MessageTypeError("wrong raft message type");
    } catch (error) {
      series.receivedFailures.inc();
      const cause = error as Error;
      if (error instanceof MessageTypeError) {
        fail(400, "unexpected Raft message type", cause.message, cause);
      } else {
        fail(400, "failed to decode Raft message", `failed to decode raft message (${cause.message})`, cause);
      }
      return;
    }

    const hasValidParties = checkParties(transport, exchange, message, this.#logger);
    if (!hasValidParties) {
      series.snapshotReceive.failures.inc();
      return;
    }

    // The database follows.
    fields["incoming-snapshot-index"] = message.snapshot!.metadata.index;
    this.#logger.info("receiving database snapshot", fields);
    series.snapshotReceive.inflight.inc();

    let isReceived = false;
    const chunks = body.chunks((bytes) => {
      isReceived = true;
      series.receivedBytes.inc(bytes);
      fields["incoming-snapshot-size-bytes"] = bytes;
      fields["incoming-snapshot-size"] = humanBytes(bytes);
      this.#logger.info("received and saved database snapshot", fields);
    });
    const createFile = async (fileBytes: number) => {
      await this.#requireSpace(fileBytes + storeBytes);
      return transport.snapshots.create(message.snapshot!.metadata.index);
    };

    try {
      await receiveDatabase(chunks, { clock: this.#clock, createFile }, (open) =>
        transport.deliverSnapshot({ message, open }),
      );
    } catch (error) {
      if (error instanceof NoSpaceError) throw error;
      transport.snapshotSpace?.failed(error);
      const [text, prefix] = isReceived
        ? ["failed to process Raft message", "failed to process raft message"]
        : ["failed to save incoming database snapshot", "failed to save KV snapshot"];
      fail(500, text, `${prefix} (${(error as Error).message})`, error as Error);
      return;
    } finally {
      series.snapshotReceive.inflight.inc(-1);
    }

    // Respond only now: the sender takes 204 to mean that Raft has accepted the snapshot.
    exchange.respond(204, headers);
    series.snapshotReceive.success.inc();
    series.snapshotReceive.seconds.observe((this.#clock.monotonicMs() - startedMs) / 1000);
  }
}
