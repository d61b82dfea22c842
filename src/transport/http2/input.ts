import type { Socket } from "node:net";
import type { YieldClock } from "../../lib/yielding-queue.ts";
import type { RequestAccount } from "../request-budget.ts";
import type { CoarseTimers, TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";
import type { FloodGuard } from "./flood-guard.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import type { Output } from "./output.ts";
import { Preface, type PrefaceConnection } from "./preface.ts";
import { ConnectionError, defaultMaxFrameBytes, ErrorCode } from "./protocol.ts";

interface InputConnection extends PrefaceConnection {
  readonly environment: { readonly timers: CoarseTimers; readonly clock: YieldClock };
  readonly socket: Socket;
  readonly guard: FloodGuard;
  readonly output: Output;
  readonly requests: RequestAccount;
  readonly isClosing: boolean;
  readonly onFrame: FrameSink["onFrame"];
}

const framesPerClockCheck = 64;
/** Minimum delay for a throttled connection, because many short pauses cost more than a few long ones. */
const minWaitMs = 20;
/** Bytes that are still read, and discarded, after the server has sent GOAWAY. */
const maxIgnoredBytes = 64 * 1024;

/**
 * Feeds socket data to the frame reader. When the time budget of the event-loop iteration is used up, the
 * socket is paused and the remaining frames wait for the next iteration. A connection over its `FloodGuard`
 * limit is paused for as long as the guard specifies.
 */
export class Input implements FrameSink, TimerTarget {
  readonly preface: Preface;
  /** When data last arrived, on the timers' clock. */
  lastReadMs: number;
  readonly #connection: InputConnection;
  readonly #reader: FrameReader;
  #ignoredBytes = 0;
  #framesLeft = framesPerClockCheck;
  /** Unprocessed chunks left over from the previous iteration or received since. */
  #backlog: Buffer[] | undefined = undefined;
  #timer: TimerEntry | undefined = undefined;
  /** Bytes of `#backlog` that are charged to the request budget while `#timer` is armed. */
  #heldBytes = 0;

  constructor(connection: InputConnection) {
    this.#connection = connection;
    this.preface = new Preface(connection);
    this.#reader = new FrameReader(this, defaultMaxFrameBytes);
    this.lastReadMs = connection.environment.timers.now();
  }

  receive(chunk: Buffer): void {
    if (this.#connection.isClosing) {
      this.#ignore(chunk);
      return;
    }
    this.lastReadMs = this.#connection.environment.timers.now();
    if (this.#backlog !== undefined) {
      this.#backlog.push(chunk);
      return;
    }
    this.#handle(chunk);
  }

  /**
   * Discards input received after the server's GOAWAY. Beyond `maxIgnoredBytes`, the socket is paused until
   * it closes.
   */
  #ignore(chunk: Buffer): void {
    this.#ignoredBytes += chunk.length;
    if (this.#ignoredBytes > maxIgnoredBytes) this.#connection.socket.pause();
  }

  stop(): void {
    this.preface.stop();
    this.#timer?.cancel();
    this.#release();
    this.#backlog = undefined;
  }

  #handle(chunk: Buffer): void {
    try {
      const at = this.preface.isDone ? 0 : this.preface.check(chunk);
      const handled = this.#reader.read(chunk, at);
      if (handled < chunk.length && !this.#connection.isClosing) this.#yieldTurn(chunk.subarray(handled));
    } catch (cause) {
      this.#connection.fail(cause);
    }
  }

  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (!this.#connection.isClosing) this.#connection.onFrame(type, flags, streamId, bytes, start, end);
  }

  shouldYield(): boolean {
    if (this.#connection.isClosing) return true;
    if (--this.#framesLeft > 0) return false;
    this.#framesLeft = framesPerClockCheck;
    const { clock, timers } = this.#connection.environment;
    return clock.turnBudget.isOver() || this.#waitMs(timers.now()) > 0;
  }

  #waitMs(nowMs: number): number {
    return this.#connection.guard.waitMs(nowMs, this.#connection.output.sentBytes);
  }

  #yieldTurn(rest: Buffer): void {
    if (this.#backlog === undefined) {
      this.#backlog = [rest];
      this.#connection.socket.pause();
    } else {
      this.#backlog.unshift(rest);
    }
    const waitMs = this.#waitMs(this.#connection.environment.timers.now());
    if (waitMs > 0) this.#waitFor(Math.max(waitMs, minWaitMs), rest.length);
    else this.#connection.environment.clock.nextTurn(() => this.onTimer());
  }

  #waitFor(waitMs: number, bytes: number): void {
    const { requests } = this.#connection;
    if (requests.budget.usedBytes + bytes > requests.budget.maxBytes) {
      throw new ConnectionError(
        ErrorCode.enhanceYourCalm,
        "too many frames while the request budget is exhausted",
      );
    }
    requests.changeBuffered(bytes);
    this.#heldBytes = bytes;
    this.#timer = this.#connection.environment.timers.arm(waitMs, this);
  }

  #release(): void {
    this.#connection.requests.changeBuffered(-this.#heldBytes);
    this.#heldBytes = 0;
  }

  /** Resumes processing the backlog. */
  onTimer(): void {
    this.#release();
    const backlog = this.#backlog;
    if (backlog === undefined || this.#connection.isClosing) return;
    for (let chunk = backlog.shift(); chunk !== undefined; chunk = backlog.shift()) {
      const before = backlog.length;
      this.#handle(chunk);
      if (this.#connection.isClosing || backlog.length > before) return;
    }
    this.#backlog = undefined;
    this.#connection.socket.resume();
  }
}
