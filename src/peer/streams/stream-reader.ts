/** Opens a stream from one peer, reads messages from it, and reconnects when it closes. */

import type { Message } from "../../codec/raftpb/message.ts";
import type { Logger } from "../../lib/logger.ts";
import { isBefore } from "../../lib/versions.ts";
import { PeerCheckingError } from "../../replication/raft/peer-check.ts";
import { formatId } from "../../state/membership/member.ts";
import type { ResponseStream } from "../../transport/http1/client/response-stream.ts";
import { IdleTimer } from "../../transport/timers/idle-timer.ts";
import { announcesCheck, startIdOf } from "../checking.ts";
import {
  clusterIdMismatch,
  identityHeaders,
  incompatibleVersion,
  memberRemoved,
  versionIn,
} from "../cluster-headers.ts";
import { AppendDecoder } from "../frames/append-frames.ts";
import { type FrameDecoder, PeerFrameError } from "../frames/frame.ts";
import { MessageDecoder } from "../frames/message-frames.ts";
import type { PeerContext } from "../peer-context.ts";
import { type StreamType, streamTypes } from "./stream-type.ts";

export interface StreamReaderOptions extends PeerContext {
  readonly type: StreamType;
  readonly dialTimeoutMs: number;
  readonly onMessages: (messages: readonly Message[]) => void;
  /** Called at the first refused connection after a stream has ended. */
  readonly onDown?: () => void;
  /** Called when the peer has closed the stream cleanly. */
  readonly onEnded?: () => void;
  /** Called when the stream has timed out. */
  readonly onSilent?: () => void;
  /** Called on every read. `isPartial` means that it was part of a large message. */
  readonly onData: (isPartial: boolean) => void;
}

/** Older servers use a different stream protocol. */
const oldestWithStreams = { major: 2, minor: 1 };
const errorTextBytes = 4 * 1024;
/** A shorter read that completes no message may consist of link heartbeats. */
const partialBytesMin = 256;
/**
 * Appends can fill a slow link's queue, and TCP then needs that queue's delay, or several times it, to repair
 * a loss.
 */
const partialGraceMs = 15_000;

/** The peer does not support this stream, which does not make it inactive. */
class UnsupportedStream extends Error {}

/** A process that is exiting may still accept the connection, and then resets it. */
const isRefused = (error: unknown): boolean =>
  error instanceof Error &&
  (["ECONNREFUSED", "ECONNRESET"].includes(String((error as { code?: string }).code)) ||
    isRefused(error.cause));

export class StreamReader {
  readonly #options: StreamReaderOptions;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();
  #stream: ResponseStream | undefined;
  /** Current backoff between dials. */
  #waitMs: number;
  #dialledMs = 0;
  /** Aborts the dial in progress. */
  #dialling: AbortController | undefined;
  /** Whether `wake` has aborted a dial since the last stream was established. */
  #hasAborted = false;
  /** Whether the current or next dial is the first after the peer closed a stream cleanly. */
  #isReplacing = false;
  /** Interrupts the backoff. */
  #wakeUp: (() => void) | undefined;
  #wasConnected = false;
  #isPaused = false;
  /** Closes a silent stream. A healthy peer always sends at least link heartbeats. */
  readonly #idleTimer: IdleTimer;

  constructor(options: StreamReaderOptions) {
    this.#options = options;
    this.#logger = options.logger;
    this.#waitMs = options.limits.redialMinMs;
    this.#idleTimer = new IdleTimer(options.clock, options.limits.streamTimeoutMs, () => {
      this.#stream?.destroy(new Error("i/o timeout"));
      options.onSilent?.();
    });
  }

  get isConnected(): boolean {
    return this.#stream !== undefined;
  }

  start(): void {
    this.#log("info", "started stream reader with remote peer");
    void this.#run();
  }

  stop(): void {
    this.#stopping.abort();
    this.#dialling?.abort();
    this.#idleTimer.stop();
    this.#stream?.destroy();
    this.#wakeUp?.();
  }

  /** Signals that the peer is up, so that it is redialed soon. */
  wake(): void {
    const dialling = this.#dialling;
    if (dialling !== undefined) {
      // In a rotation, both members replace their streams at once. The peer may have accepted this dial and
      // sent proposals on it, which an abort would lose.
      if (this.#isReplacing) return;

      // A dial that started before the peer was up may hang until its timeout if a middlebox dropped its
      // packets, so abort it and dial again. Do so only once: on a slow link, each side's dial would abort
      // the other's.
      if (!this.#hasAborted)
        this.#options.clock.after(this.#options.limits.redialMinMs, () => dialling.abort());
      this.#hasAborted = true;
      return;
    }
    if (this.#waitMs <= this.#options.limits.redialMinMs) return;
    this.#waitMs = this.#options.limits.redialMinMs;
    this.#wakeUp?.();
  }

  /** Stops reading until `resume`, which applies backpressure to the sender. */
  pause(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#idleTimer.stop();
    this.#stream?.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (this.#stream === undefined) return;
    this.#idleTimer.start();
    this.#stream.resume();
  }

  get #isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await this.#once();
      if (!this.#isStopped) await this.#wait();
    }
    this.#log("info", "stopped stream reader with remote peer");
  }

  /** Dials once and reads until the stream closes. */
  async #once(): Promise<void> {
    const { status, type } = this.#options;
    const { name } = streamTypes[type];
    const dialling = new AbortController();
    this.#dialling = dialling;
    let stream: ResponseStream;
    try {
      stream = await this.#dial(dialling.signal);
    } catch (error) {
      if (dialling.signal.aborted || error instanceof UnsupportedStream) return;
      status.deactivate({ source: name, action: "dial" }, (error as Error).message);
      if (this.#wasConnected && isRefused(error)) {
        this.#wasConnected = false;
        this.#options.onDown?.();
      }
      return;
    } finally {
      this.#dialling = undefined;
      this.#isReplacing = false;
    }
    if (this.#isStopped) {
      stream.destroy();
      return;
    }
    this.#hasAborted = false;
    this.#wasConnected = true;
    status.activate();
    this.#log("info", "established TCP streaming connection with remote peer");
    const error = await this.#read(stream);
    if (this.#isStopped) return;
    this.#log("warn", "lost TCP streaming connection with remote peer", { error: error?.message ?? "EOF" });
    // A cleanly closed stream means that the peer has replaced it or is stopping.
    this.#isReplacing = error === undefined;
    if (error === undefined) this.#options.onEnded?.();
    else status.deactivate({ source: name, action: "read" }, error.message);
  }

  /** Opens the stream. Rejects if the dial fails or the peer rejects the request. */
  async #dial(signal: AbortSignal): Promise<ResponseStream> {
    const { type, local, peerId, picker, client, limits, dialTimeoutMs, clock } = this.#options;
    this.#dialledMs = clock.monotonicMs();
    const url = picker.pick();
    const path = `${streamTypes[type].path}/${formatId(local.id)}`;
    const headers = { ...identityHeaders(local), "X-Raft-To": formatId(peerId) };
    try {
      const options = { timeoutMs: dialTimeoutMs + limits.streamTimeoutMs, signal };
      const stream = await client.open(url, { method: "GET", path, headers }, options);
      await this.#checkResponse(stream);
      return stream;
    } catch (error) {
      picker.unreachable(url);
      throw error;
    }
  }

  async #checkResponse(stream: ResponseStream): Promise<void> {
    const { local, peerId, status, onLocalRemoved } = this.#options;
    if (announcesCheck(stream)) {
      stream.destroy();
      status.noteCheck(startIdOf(stream));
      throw new PeerCheckingError();
    }

    const version = versionIn(stream.headers.get("x-server-version") ?? "");
    if (version === undefined || isBefore(version, oldestWithStreams)) {
      stream.destroy();
      throw new UnsupportedStream("unsupported stream type");
    }
    if (stream.status === 200) return;
    const text = await stream.readText(errorTextBytes).catch(() => "");
    stream.destroy();
    switch (stream.status) {
      case 410:
        onLocalRemoved();
        throw new Error(memberRemoved);
      case 404:
        throw new Error(`peer ${formatId(peerId)} failed to find local node ${formatId(local.id)}`);
      case 412:
        this.#explainMismatch(stream, text.replace(/\n$/, ""));
        throw new Error(text.replace(/\n$/, ""));
      default:
        throw new Error(`unhandled http status ${stream.status}`);
    }
  }

  #explainMismatch(stream: ResponseStream, text: string): void {
    const { local } = this.#options;
    if (text === incompatibleVersion) {
      const reason = "request sent was ignored by remote peer due to server version incompatibility";
      this.#log("warn", reason, { error: text });
    } else if (text === clusterIdMismatch) {
      this.#log("warn", "request sent was ignored by remote peer due to cluster ID mismatch", {
        "remote-peer-cluster-id": stream.headers.get("x-etcd-cluster-id") ?? "",
        "local-member-cluster-id": formatId(local.clusterId),
        error: text,
      });
    }
  }

  /** Resolves when the stream closes: with the error, or with undefined after a clean close. */
  #read(stream: ResponseStream): Promise<Error | undefined> {
    const { type, local, peerId, limits, series, status, onMessages, onData } = this.#options;
    const decoder: FrameDecoder =
      type === "append" ? new AppendDecoder(local.id, peerId, limits) : new MessageDecoder(limits);
    return new Promise((resolve) => {
      const finish = (error: Error | undefined): void => {
        this.#idleTimer.stop();
        this.#stream = undefined;
        resolve(error);
      };
      this.#stream = stream;
      if (!this.#isPaused) this.#idleTimer.start();
      stream.consume({
        data: (bytes) => {
          // Reactivate the peer: another channel may have failed since the stream opened, such as a POST to
          // an address that the peer no longer has.
          status.activate();
          this.#waitMs = limits.redialMinMs;
          series.receivedBytes.inc(bytes.length);
          const messages: Message[] = [];
          try {
            decoder.push(bytes, messages);
          } catch (error) {
            if (!(error instanceof PeerFrameError)) throw error;
            stream.destroy(error);
          }
          const isPartial = messages.length === 0 && bytes.length >= partialBytesMin;
          this.#idleTimer.touch(isPartial && type === "append" ? partialGraceMs : 0);
          onData(isPartial);
          if (messages.length > 0) onMessages(messages);
        },
        end: () => finish(undefined),
        fail: finish,
      });
      if (this.#isPaused) stream.pause();
    });
  }

  /** Backs off, measured from the last dial, so that a long-lived stream is redialed immediately. */
  async #wait(): Promise<void> {
    const { clock, limits } = this.#options;
    const waitMs = Math.max(0, this.#dialledMs + this.#waitMs - clock.monotonicMs());
    this.#waitMs = Math.min(limits.redialMaxMs, this.#waitMs * 2);
    await new Promise<void>((resolve) => {
      const timer = clock.after(waitMs, resolve);
      this.#wakeUp = () => {
        timer.cancel();
        // Wait briefly, because the peer may still be starting.
        if (this.#isStopped) resolve();
        else clock.after(Math.min(waitMs, limits.redialMinMs), resolve);
      };
    });
    this.#wakeUp = undefined;
  }

  #log(level: "info" | "warn", text: string, more: Readonly<Record<string, string>> = {}): void {
    const { type, local, peerId } = this.#options;
    this.#logger[level](text, {
      "stream-reader-type": streamTypes[type].name,
      "local-member-id": formatId(local.id),
      "remote-peer-id": formatId(peerId),
      ...more,
    });
  }
}
