/**
 * Sends each message in its own POST, with limited concurrency. Used for a peer that has not opened a stream
 * or does not know this member yet.
 */
import { encodeMessage } from "../codec/raft-message.ts";
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import type { Logger } from "../lib/logger.ts";
import { formatId } from "../state/membership/member.ts";
import { identityHeaders } from "./cluster-headers.ts";
import type { PeerContext } from "./peer-context.ts";
import { checkPostResponse, LocalRemovedError } from "./post-response.ts";
import { PeerSendQueue } from "./streams/send-queue.ts";

export const pipelinePath = "/raft";

/**
 * 128 kbit/s. The progress of a POST is not observable, so its timeout allows for sending the body at this
 * rate.
 */
const slowestBytesPerMs = 16;

export class Pipeline {
  readonly #options: PeerContext;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();
  readonly #queue: Message[] = [];
  /** Raft does not resend proposals, so their queue has the same limits as a stream's. */
  readonly #proposals: PeerSendQueue;
  /** Sent one at a time. An append that overtook another would be rejected, and both would be resent. */
  readonly #appends: PeerSendQueue;
  #isPostingAppend = false;
  #posts = 0;

  constructor(options: PeerContext) {
    this.#options = options;
    this.#proposals = new PeerSendQueue(options.limits);
    this.#appends = new PeerSendQueue(options.limits);
    this.#logger = options.logger;
    this.#log("started HTTP pipelining with remote peer");
  }

  /** Returns false if the queue is full. */
  send(message: Message): boolean {
    if (message.type === MessageType.prop) {
      if (!this.#proposals.push(message)) return false;
    } else if (message.type === MessageType.app) {
      if (!this.#appends.push(message)) return false;
    } else if (this.#queue.length < this.#options.limits.pipelineMessages) this.#queue.push(message);
    else return false;
    this.#pump();
    return true;
  }

  stop(): void {
    this.#stopping.abort();
    this.#queue.length = 0;
    this.#proposals.clear();
    this.#appends.clear();
    this.#log("stopped HTTP pipelining with remote peer");
  }

  #pump(): void {
    while (this.#posts < this.#options.limits.pipelinePosts && !this.#stopping.signal.aborted) {
      const append = this.#isPostingAppend ? undefined : this.#appends.shift();
      const message = append ?? this.#queue.shift() ?? this.#proposals.shift();
      if (message === undefined) return;
      this.#posts++;
      if (append !== undefined) this.#isPostingAppend = true;
      void this.#post(message).finally(() => {
        if (append !== undefined) this.#isPostingAppend = false;
        this.#posts--;
        this.#pump();
      });
    }
  }

  async #post(message: Message): Promise<void> {
    const { local, peerId, picker, status, series, client, limits, onLost, onLocalRemoved } = this.#options;
    const { clock } = this.#options;
    const startMs = clock.monotonicMs();
    const url = picker.pick();
    const body = encodeMessage(message);
    const headers = { ...identityHeaders(local), "Content-Type": "application/protobuf" };
    try {
      const response = await client.request(
        url,
        // A duplicate proposal would be applied twice. Raft tolerates duplicates of all other messages.
        { method: "POST", path: pipelinePath, headers, body, isOnce: message.type === MessageType.prop },
        {
          timeoutMs: limits.postTimeoutMs + body.length / slowestBytesPerMs,
          maxBodyBytes: limits.smallBodyBytes,
          signal: this.#stopping.signal,
        },
      );
      const where = `${url.href}${pipelinePath}`;
      checkPostResponse(response, { local, to: peerId, where, logger: this.#logger });
      status.activate();
      series.sentBytes.inc(body.length);
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      picker.unreachable(url);
      // Proposals queued behind requests that time out would arrive long after their clients have retried.
      if (clock.monotonicMs() - startMs > limits.postTimeoutMs / 2) this.#proposals.clear();
      if (message.type === MessageType.app) this.#appends.clear();
      status.deactivate({ source: "pipeline", action: "write" }, (error as Error).message);
      series.sentFailures.inc();
      onLost();

      // A forwarded request names the member that has made it, and the peer rejects it if that was removed.
      const isOwn = message.from === local.id;
      if (isOwn && error instanceof LocalRemovedError) onLocalRemoved();
    }
  }

  #log(text: string): void {
    const { local, peerId } = this.#options;
    this.#logger.info(text, { "local-member-id": formatId(local.id), "remote-peer-id": formatId(peerId) });
  }
}
