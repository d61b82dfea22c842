/**
 * Sends snapshots to one peer in a POST whose body is the MsgSnap followed by the database file. A trailer
 * carries the file's SHA-256, which etclite verifies and etcd ignores.
 */
import { createHash } from "node:crypto";
import type { EtcdUrl } from "../../lib/etcd-url.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import type { Logger } from "../../lib/logger.ts";
import { iterateYielding } from "../../lib/yielding-queue.ts";
import type { OutgoingSnapshot } from "../../replication/raft/options.ts";
import { formatId } from "../../state/membership/member.ts";
import { identityHeaders } from "../cluster-headers.ts";
import { MessageEncoder } from "../frames/message-frames.ts";
import { baseUploadPath } from "../join-messages.ts";
import type { PeerContext } from "../peer-context.ts";
import { checkPostResponse, LocalRemovedError } from "../post-response.ts";

export const snapshotPath = "/raft/snapshot";
/** The trailer with the SHA-256 of all bytes after the message, in hexadecimal. */
export const snapshotDigestTrailer = "X-Etclite-Snapshot-Sha256";
/** The header with the disk space in bytes that the imported snapshot needs. etcd ignores it. */
export const storeBytesHeader = "X-Etclite-Store-Bytes";
/**
 * Time for the peer to reject the snapshot. The data is then sent even without `100 Continue`, which a proxy
 * may drop.
 */
const continueTimeoutMs = 10_000;

export class SnapshotUploader {
  readonly #options: PeerContext;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();

  constructor(options: PeerContext) {
    this.#options = options;
    this.#logger = options.logger;
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Resolves to true if the peer accepted the snapshot. */
  async send(snapshot: OutgoingSnapshot): Promise<boolean> {
    const { picker, status, series, clock, peerId, onLost, onLocalRemoved } = this.#options;
    const { inflight, success, failures, seconds } = series.snapshotSend;
    const startedMs = clock.monotonicMs();
    const url = picker.pick();
    const { message, totalBytes } = snapshot;
    const fields = {
      "remote-peer-id": formatId(peerId),
      "snapshot-index": message.snapshot!.metadata.index,
      bytes: totalBytes,
      size: humanBytes(totalBytes),
    };
    inflight.inc();
    try {
      this.#logger.info("sending database snapshot", fields);
      await this.#post(snapshot, url);
      // The recipient of a base does not run Raft.
      if (snapshot.baseNonce === undefined) status.activate();
      this.#logger.info("sent database snapshot", fields);
      success.inc();
      seconds.observe((clock.monotonicMs() - startedMs) / 1000);
      return true;
    } catch (error) {
      const reason = (error as Error).message;
      this.#logger.warn("failed to send database snapshot", { ...fields, error: reason });
      picker.unreachable(url);
      if (!this.#stopping.signal.aborted)
        status.deactivate({ source: "sendMsgSnap", action: "post" }, reason);
      series.sentFailures.inc();
      failures.inc();
      onLost();
      if (error instanceof LocalRemovedError) onLocalRemoved();
      return false;
    } finally {
      inflight.inc(-1);
    }
  }

  async #post(snapshot: OutgoingSnapshot, url: EtcdUrl): Promise<void> {
    const { message, chunks, storeBytes = 0, baseNonce } = snapshot;
    const path = baseNonce === undefined ? snapshotPath : baseUploadPath + baseNonce;
    const { local, peerId, client, limits, series, clock } = this.#options;
    const hash = createHash("sha256");
    const headers = {
      ...identityHeaders(local),
      "Content-Type": "application/octet-stream",
      [storeBytesHeader]: String(storeBytes),
      Trailer: snapshotDigestTrailer,
    };
    async function* body(): AsyncGenerator<Uint8Array> {
      const encoder = new MessageEncoder();
      const head = new Uint8Array(encoder.add(message));
      encoder.write(head, 0);
      yield head;
      for await (const chunk of iterateYielding(chunks, clock)) {
        hash.update(chunk);
        series.sentBytes.inc(chunk.length);
        yield chunk;
      }
    }
    const response = await client.upload(
      url,
      { method: "POST", path, headers },
      {
        chunks: body(),
        trailers: () => ({ [snapshotDigestTrailer]: hash.digest("hex") }),
        continueTimeoutMs,
        stallTimeoutMs: limits.snapshotTimeoutMs,
        responseTimeoutMs: limits.snapshotTimeoutMs,
        maxResponseBytes: limits.smallBodyBytes,
        signal: this.#stopping.signal,
      },
    );
    const where = `${url.href}${path}`;
    checkPostResponse(response, { local, to: peerId, where, logger: this.#logger });
  }
}
