import type { CoarseTimers, TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";
import { ErrorCode } from "./protocol.ts";
import type { Http2Stream } from "./stream.ts";

interface LingerConnection {
  readonly environment: { readonly timers: CoarseTimers };
}

/** How long a client may continue sending a request after its response is complete. */
const lingerMs = 1_000;

/**
 * Tracks streams whose response completed before their request did. Most such requests end shortly
 * afterwards. The rest are stopped with RST_STREAM and NO_ERROR (RFC 9113, 8.1).
 */
export class LingeringStreams implements TimerTarget {
  readonly #connection: LingerConnection;
  /** Maps each stream to its deadline, in order of response completion. */
  readonly #streams = new Map<Http2Stream, number>();
  #timer: TimerEntry | undefined = undefined;

  constructor(connection: LingerConnection) {
    this.#connection = connection;
  }

  add(stream: Http2Stream): void {
    const { timers } = this.#connection.environment;
    this.#streams.set(stream, timers.now() + lingerMs);
    this.#timer ??= timers.arm(lingerMs, this);
  }

  delete(stream: Http2Stream): void {
    if (this.#streams.size > 0) this.#streams.delete(stream);
  }

  onTimer(): void {
    this.#timer = undefined;
    const { timers } = this.#connection.environment;
    const now = timers.now();
    for (const [stream, endMs] of this.#streams) {
      if (endMs > now) {
        this.#timer = timers.arm(endMs - now, this);
        return;
      }
      this.#streams.delete(stream);
      stream.reset(ErrorCode.noError);
    }
  }

  stop(): void {
    this.#timer?.cancel();
    this.#streams.clear();
  }
}
