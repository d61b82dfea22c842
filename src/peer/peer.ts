/**
 * The connections to one peer: two outgoing streams, two incoming streams, and POST requests for snapshots
 * and for messages that have no stream.
 */

import { type Message, MessageType } from "../codec/raftpb/message.ts";
import type { Clock } from "../lib/clock.ts";
import type { MemberId } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import { messageName } from "../raft/message.ts";
import type { OutgoingSnapshot } from "../replication/raft/options.ts";
import { WorkSlots } from "../server/work-slots.ts";
import { formatId } from "../state/membership/member.ts";
import type { HttpClient } from "../transport/http1/client/client.ts";
import type { LocalIdentity } from "./cluster-headers.ts";
import type { OutgoingStream } from "./exchange.ts";
import type { PeerLimits } from "./limits.ts";
import type { PeerSeries } from "./peer-metrics.ts";
import { PeerStatus } from "./peer-status.ts";
import { Pipeline } from "./pipeline.ts";
import { Prober } from "./prober.ts";
import { SnapshotUploader } from "./snapshot/snapshot-uploader.ts";
import { StreamReader } from "./streams/stream-reader.ts";
import { type StreamType, streamTypes } from "./streams/stream-type.ts";
import { StreamWriter } from "./streams/stream-writer.ts";
import { UrlPicker } from "./url-picker.ts";

/** Dependencies shared by all peers. */
export interface PeerEnvironment {
  readonly local: LocalIdentity;
  readonly client: HttpClient;
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly dialTimeoutMs: number;
  /** The number of snapshots being sent. */
  readonly snapshots: { sending: number };
  readonly onMessages: (messages: readonly Message[]) => void;
  readonly onReceiving: (id: MemberId) => void;
  readonly onDown: (id: MemberId) => void;
  readonly onStreamEnded: () => void;
  readonly onUnreachable: (id: MemberId) => void;
  readonly onLocalRemoved: () => void;
}

export class Peer {
  readonly id: MemberId;
  readonly status: PeerStatus;
  readonly series: PeerSeries;
  /**
   * Concurrency limits for forwarded lease requests, each of which occupies a connection. The two kinds are
   * limited separately, so that TimeToLive calls cannot delay renewals.
   */
  readonly leaseSlots: Readonly<Record<"renew" | "timeToLive", WorkSlots>>;
  readonly #environment: PeerEnvironment;
  readonly #logger: Logger;
  readonly #picker: UrlPicker;
  readonly #writers: Readonly<Record<StreamType, StreamWriter>>;
  readonly #readers: Readonly<Record<StreamType, StreamReader>>;
  readonly #pipeline: Pipeline;
  readonly #snapshots: SnapshotUploader;
  #prober: Prober;
  #sendsSnapshot = false;
  /** Whether data has arrived on a stream that this member opened, since the peer last opened one. */
  #hasReadSinceAttach = false;

  constructor(id: MemberId, urls: readonly string[], series: PeerSeries, environment: PeerEnvironment) {
    const { clock, logger, limits, local, client, dialTimeoutMs, onMessages, onLocalRemoved } = environment;
    this.id = id;
    this.series = series;
    this.#environment = environment;
    this.#logger = logger;
    this.#logger.info("starting remote peer", { "remote-peer-id": formatId(id) });
    this.#picker = new UrlPicker(urls);
    const slots = () =>
      new WorkSlots(environment.limits.leaseRequests, environment.limits.leaseRequestsQueued);
    this.leaseSlots = { renew: slots(), timeToLive: slots() };
    this.status = new PeerStatus(id, clock, logger, series);
    const shared = {
      local,
      peerId: id,
      picker: this.#picker,
      status: this.status,
      series,
      client,
      limits,
      clock,
      logger,
      onLost: () => environment.onUnreachable(id),
      onLocalRemoved,
    };
    this.#pipeline = new Pipeline(shared);
    const writer = (type: StreamType) => new StreamWriter({ ...shared, type, localId: local.id });
    this.#writers = { append: writer("append"), message: writer("message") };
    const onData = (isPartial: boolean) => {
      this.#hasReadSinceAttach = true;
      this.#writers.append.peerIsAlive();
      this.#writers.message.peerIsAlive();
      if (isPartial) environment.onReceiving(id);
    };
    const reader = (type: StreamType) =>
      new StreamReader({
        ...shared,
        type,
        dialTimeoutMs,
        onMessages,
        onData,
        onDown: () => environment.onDown(id),
        onEnded: environment.onStreamEnded,
        onSilent: () => this.#onSilent(type),
      });
    this.#readers = { append: reader("append"), message: reader("message") };
    this.#snapshots = new SnapshotUploader(shared);
    this.#prober = new Prober(shared);
    this.#readers.append.start();
    this.#readers.message.start();
    this.#logger.info("started remote peer", { "remote-peer-id": formatId(id) });
  }

  /** Whether a stream that this member has opened is connected. */
  get hasDialedStream(): boolean {
    return this.#readers.append.isConnected || this.#readers.message.isConnected;
  }

  /** Whether a stream that the peer has opened is connected. That of a dead host can be so for minutes. */
  get hasAcceptedStream(): boolean {
    return this.#writers.append.isWorking || this.#writers.message.isWorking;
  }

  /** Whether the peer has connected to this member, which has not reached it since. */
  get isInboundOnly(): boolean {
    return this.hasAcceptedStream && !this.hasDialedStream && !this.#hasReadSinceAttach;
  }

  /** Never blocks. If the queue is full, the message is dropped and reported to Raft. */
  send(message: Message): void {
    const { append, message: general } = this.#writers;
    if (message.type === MessageType.app && append.isWorking) {
      if (!append.send(message)) this.#dropped(message, streamTypes.append.queueName);
    } else if (general.isWorking) {
      if (!general.send(message)) this.#dropped(message, streamTypes.message.queueName);
    } else if (!this.#pipeline.send(message)) this.#dropped(message, "pipeline");
  }

  /** Writes the messages that `send` has queued, with one write per stream. */
  flush(): void {
    this.#writers.append.flush();
    this.#writers.message.flush();
  }

  /** Sends a snapshot. `done` is called once, possibly synchronously, with whether the peer accepted it. */
  sendSnapshot(snapshot: OutgoingSnapshot, done: (ok: boolean) => void): void {
    const { snapshots, limits } = this.#environment;
    // Raft sends one snapshot at a time. A second one means that it has abandoned the first.
    if (this.#sendsSnapshot || snapshots.sending >= limits.snapshotsSending) {
      this.#dropped(snapshot.message, "sendMsgSnap");
      done(false);
      return;
    }
    this.#sendsSnapshot = true;
    snapshots.sending++;
    void this.#snapshots.send(snapshot).then((ok) => {
      this.#sendsSnapshot = false;
      snapshots.sending--;
      done(ok);
    });
  }

  /** Attaches a stream that the peer has opened. */
  attach(type: StreamType, stream: OutgoingStream): void {
    this.#writers[type].attach(stream);
    this.#hasReadSinceAttach = false;
    // The peer is up, so redial it without further backoff.
    this.#readers.append.wake();
    this.#readers.message.wake();
  }

  /** @throws Error if `urls` is empty or invalid. */
  update(urls: readonly string[]): void {
    for (const url of this.#picker.urls) this.#environment.client.forget(url);
    this.#picker.update(urls);
    const { limits, clock, logger, client } = this.#environment;
    this.#prober.stop();
    const shared = { peerId: this.id, picker: this.#picker, series: this.series };
    this.#prober = new Prober({ ...shared, client, limits, clock, logger });
  }

  /** Every URL at which the peer is dialed. */
  get urls(): readonly string[] {
    return this.#picker.urls.map(({ href }) => href);
  }

  /** Those of `urls` that neither the membership nor the configuration has. */
  get reportedUrls(): readonly string[] {
    return this.#picker.reported;
  }

  /** Sets where the peer may have moved to, until the next `update`. The source must be authenticated. */
  setReportedUrls(urls: readonly string[]): void {
    const added = this.#picker.report(urls);
    if (added.length === 0) return;

    const fields = { "remote-peer-id": formatId(this.id), "reported-peer-urls": added };
    this.#logger.info("a peer may have moved; also dialing its reported URLs", fields);
  }

  /**
   * Replaces the idle connections, and makes the peer open new streams. The pipeline carries the messages in
   * the meantime.
   */
  reconnect(): void {
    for (const url of this.#picker.urls) this.#environment.client.forget(url);
    for (const writer of Object.values(this.#writers)) writer.endStream();
  }

  /** Returns `urls` with the one that the Raft streams use first. */
  activeUrlFirst(urls: readonly string[]): readonly string[] {
    return this.#picker.pickedFirst(urls);
  }

  pauseAppends(): void {
    this.#readers.append.pause();
  }

  resumeAppends(): void {
    this.#readers.append.resume();
  }

  stop(): void {
    this.#logger.info("stopping remote peer", { "remote-peer-id": formatId(this.id) });
    this.#prober.stop();
    for (const writer of Object.values(this.#writers)) writer.stop();
    for (const reader of Object.values(this.#readers)) reader.stop();
    this.#pipeline.stop();
    this.#snapshots.stop();
    for (const url of this.#picker.urls) this.#environment.client.forget(url);
    this.status.forget();
    this.#logger.info("stopped remote peer", { "remote-peer-id": formatId(this.id) });
  }

  /**
   * Whatever has silenced the peer, such as a change of this host's address, has probably broken the other
   * connections too. Writes to them would succeed for minutes, and a peer that cannot reach this member
   * cannot replace its streams.
   */
  #onSilent(type: StreamType): void {
    // Appends can be late merely because the link is slow.
    if (type === "append") return;

    for (const url of this.#picker.urls) this.#environment.client.forget(url);
    for (const writer of Object.values(this.#writers)) writer.abandonStream();
  }

  #dropped(message: Message, queue: string): void {
    this.#environment.onUnreachable(this.id);
    this.series.sentFailures.inc();
    this.#logger.warn("dropped internal Raft message since sending buffer is full", {
      "message-type": messageName(message.type),
      "local-member-id": formatId(this.#environment.local.id),
      from: formatId(message.from),
      "remote-peer-id": formatId(this.id),
      "remote-peer-name": queue,
      "remote-peer-active": this.status.isActive,
    });
  }
}
